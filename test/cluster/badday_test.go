package cluster

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const clientsMax = 40

// logBuffer holds the log of a node.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (s *logBuffer) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(b)
}

func (s *logBuffer) count(words string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Count(s.text.String(), words)
}

// day is three nodes with small limits, whose members show each other certificates.
type day struct {
	*rig
	logs    []*logBuffer
	metrics []int // ports
	ids     []*certs.Identity
	members []string // addresses at which members are named
}

func newDay(t *testing.T) *day {
	ca := certs.NewAuthority(t)
	d := &day{rig: newRig(t, "--tls-cluster", "yes", "--tls-ca-cert-file", ca.File, "--tls-auth-clients", "yes", "--maxclients",
		strconv.Itoa(clientsMax), "--ballast-size", "0")}
	for i := range 3 {
		n, id, log := d.add(), ca.Issue(t, "127.0.0.1"), &logBuffer{}
		secure, err := process.FreePort()
		d.must(err)
		port, err := process.FreePort()
		d.must(err)
		n.Log, n.Args = log, []string{"--tls-port", strconv.Itoa(secure), "--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile,
			"--metrics-port", strconv.Itoa(port)}
		d.logs, d.metrics, d.ids = append(d.logs, log), append(d.metrics, port), append(d.ids, id)
		d.members = append(d.members, "127.0.0.1:"+strconv.Itoa(secure))
		if i == 0 {
			d.must(n.Start())
		} else {
			d.must(n.Start("--join", d.members[0]))
		}
	}
	d.must(d.AwaitVoters(3))
	return d
}

// raised waits until /metrics of a node names an alarm about a member once, or no alarm at all.
func (d *day) raised(node int, name string, member int) {
	d.t.Helper()
	want := ""
	if name != "" {
		want = fmt.Sprintf("redoubt_alarm_raised{alarm=%q,member=%q} 1\n", name, d.members[member])
	}
	d.must(process.Until(startMax, func() error {
		r, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/metrics", d.metrics[node]))
		if err != nil {
			return err
		}
		defer r.Body.Close()
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return err
		}
		text := string(body)
		if n := strings.Count(text, "redoubt_alarm_raised{"); want == "" && n == 0 && strings.Contains(text, "redoubt_alarms 0\n") ||
			n == 1 && want != "" && strings.Contains(text, want) {
			return nil
		}
		_, alarms, _ := strings.Cut(text, "redoubt_alarm_raised{")
		return fmt.Errorf("node %d does not name %q alone: %.200q", node, want, alarms)
	}))
}

// named checks that the log of a node names an alarm about a member once.
func (d *day) named(node int, name string, member int) {
	d.t.Helper()
	line := fmt.Sprintf("\"Alarm %s\" member=%s", name, d.members[member])
	d.must(process.Until(startMax, func() error { // the log follows /metrics a moment later
		if d.logs[node].count(line) == 0 {
			return fmt.Errorf("the log of node %d does not name %s", node, line)
		}
		return nil
	}))
	if got := d.logs[node].count(line); got != 1 {
		d.t.Errorf("the log of node %d names %s %d times, want once", node, line, got)
	}
}

// TestBadDay lets one thing after another go wrong. Unaffected functions keep working, and the log
// and /metrics name each event once.
func TestBadDay(t *testing.T) {
	t.Parallel()
	d := newDay(t)
	written := 0
	write := func(n *Node) {
		t.Helper()
		written++
		d.expect(n, fmt.Sprintf("(integer) %d", written), "INCR", "n")
	}
	write(d.Nodes[0])

	var leaked []*wire.Conn
	d.must(process.Until(startMax, func() error { // a client that never closes its connections
		c, err := wire.Dial(d.Nodes[0].Addr(), askMax)
		if err != nil {
			return err
		}
		leaked = append(leaked, c)
		c.Deadline(time.Now().Add(askMax))
		if r, _ := c.Do("PING"); !strings.Contains(r.Text, "max number of clients reached") {
			return errors.New("there is room for one more")
		}
		return nil
	}))
	write(d.Nodes[1])
	for _, c := range leaked {
		c.Close()
	}
	d.must(process.Until(startMax, func() error { _, err := d.Nodes[0].Do("PING"); return err }))
	for i := range d.Nodes {
		d.raised(i, "", 0)
	}

	d.expect(d.Nodes[1], "OK", "CONFIG", "SET", "free-space-reserve", "900000gb") // a full disk
	for i := range d.Nodes {
		d.raised(i, "FULLDISK", 1)
	}
	d.refused(d.Nodes[1], "NOSPACE", "INCR", "n")
	write(d.Nodes[0])
	write(d.Nodes[2])
	d.expect(d.Nodes[1], "OK", "CONFIG", "SET", "free-space-reserve", "0")
	for i := range d.Nodes {
		d.raised(i, "", 0)
		d.named(i, "FULLDISK", 1)
	}
	write(d.Nodes[1])

	// The reader of this node's log ends as soon as the node serves.
	last := d.Nodes[2]
	script := filepath.Join(t.TempDir(), "unread")
	d.must(os.WriteFile(script, []byte("#!/bin/bash\nexec \"$@\" > >(sed -u '/Ready to accept/q') 2>&1\n"), 0o700))
	d.must(last.Stop(startMax))
	last.Prefix = script
	d.must(last.Start())

	// The first node returns with a certificate that no authority has signed.
	first, id := d.Nodes[0], d.ids[0]
	d.must(first.Stop(startMax))
	ours := id.By
	id.Renew(t, certs.NewAuthority(t), "127.0.0.1")
	d.must(first.Launch())
	d.raised(1, "CERTIFICATE", 0)
	d.raised(2, "CERTIFICATE", 0) // nobody reads its log, but it raises the alarm all the same
	write(d.Nodes[1])
	write(last)
	d.named(1, "CERTIFICATE", 0)
	first.Kill()
	id.Renew(t, ours, "127.0.0.1")
	d.must(first.Start())
	d.raised(1, "", 0)
	d.named(1, "CERTIFICATE", 0)

	last.Prefix = ""
	for _, n := range d.Nodes { // a rolling restart
		d.must(n.Stop(startMax))
		d.must(n.Start())
		write(n)
	}
	for i, n := range d.Nodes {
		d.raised(i, "", 0)
		d.expect(n, strconv.Quote(strconv.Itoa(written)), "GET", "n")
	}
	d.must(d.SameState())
}
