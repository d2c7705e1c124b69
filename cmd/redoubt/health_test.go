package main

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/cmd/redoubt/internal/status"
	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/server"
	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// observedNode is a node in this process, with a metrics port.
type observedNode struct {
	*talk.Client
	srv       *server.Server
	addr, url string
}

func unusedPort(t *testing.T) string {
	port, err := process.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	return strconv.Itoa(port)
}

func startObserved(t *testing.T, clockOffset time.Duration, options ...string) *observedNode {
	t.Helper()
	metricsPort := unusedPort(t)
	set, addr := talk.Configure(t, append(options, "--metrics-port", metricsPort, "--ballast-size", "0")...)
	srv, err := server.Open(server.Options{
		Conf: set, Log: slog.New(slog.DiscardHandler), Fatal: func(reason string) { t.Error(reason) },
		Wall: func() time.Time { return time.Now().Add(clockOffset) },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { srv.Close() })
	return &observedNode{talk.Dial(t, addr), srv, addr, "http://127.0.0.1:" + metricsPort}
}

func startTwoShards(t *testing.T, secondClockOffset time.Duration) (first, second *observedNode) {
	first, second = startObserved(t, 0), startObserved(t, secondClockOffset)
	first.Want("RAFT SHARD ADD "+second.addr, "OK")
	return first, second
}

func (n *observedNode) status() string {
	g, err := status.Query(client.Remote{Address: n.addr})
	if err != nil {
		return err.Error()
	}
	var b strings.Builder
	g.Write(&b)
	return b.String()
}

func (n *observedNode) fetch(method, path string) string {
	request, _ := http.NewRequest(method, n.url+path, strings.NewReader("{}"))
	request.Header.Set("Origin", n.url)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return string(text)
}

func awaitTexts(t *testing.T, view func() string, wants ...string) {
	t.Helper()
	for _, want := range wants {
		process.Eventually(t, func() error {
			if text := view(); !strings.Contains(text, want) {
				return fmt.Errorf("no %q in\n%s", want, text)
			}
			return nil
		})
	}
}

// injectedProblem is a problem, and the texts by which an operator finds it.
type injectedProblem struct {
	name    string
	inject  func(t *testing.T) *observedNode // returns the node to ask
	title   string                           // in the summary of redoubt status and of the console
	details []string                         // in the output of redoubt status
	metrics []string
}

func groupProblems() []injectedProblem {
	return []injectedProblem{
		{"dead member", func(t *testing.T) *observedNode {
			n := startObserved(t, 0)
			other := startObserved(t, 0, "--join", n.addr, "--join-as", "learner", "--node-name", "b")
			awaitTexts(t, n.status, "\nb ")
			other.srv.Close()
			return n
		}, "Reads and writes work, but b is unreachable", []string{"ALARM LOST"}, []string{`alarm="LOST"`, "redoubt_health 1"}},

		{"dead replica link", func(t *testing.T) *observedNode {
			source, n := startObserved(t, 0), startObserved(t, 0)
			n.Want("REPLICAOF "+strings.Replace(source.addr, ":", " ", 1), "OK")
			awaitTexts(t, n.status, "This replica group serves reads only: ", source.addr+", connected, lag ")
			source.srv.Close()
			return n
		}, "to its replication source is down", []string{"ALARM REPLICALINK", "connection refused", ", down, lag "},
			[]string{`alarm="REPLICALINK"`, "redoubt_replica_link_up{", "redoubt_replica_lag_seconds{", "redoubt_health 3"}},

		{"full disk", func(t *testing.T) *observedNode {
			return startObserved(t, 0, "--free-space-reserve", "1000000gb")
		}, "because its disk is full", []string{"ALARM FULLDISK"}, []string{`alarm="FULLDISK"`, "redoubt_health 2"}},

		{"failing backup", func(t *testing.T) *observedNode {
			return startObserved(t, 0, "--backup-url", t.TempDir()+"/not-mounted")
		}, "the continuous backup is failing", []string{"ALARM BACKUP", "not-mounted: no such file or directory"},
			[]string{`alarm="BACKUP"`, "redoubt_backup_lag_seconds", "redoubt_health 1"}},

		{"expiring certificate", func(t *testing.T) *observedNode {
			id := certs.NewAuthority(t).Issue(t, "127.0.0.1") // for an hour
			return startObserved(t, 55*time.Minute, "--tls-port", unusedPort(t), "--tls-auth-clients", "no",
				"--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile)
		}, "needs renewal", []string{"ALARM TLSEXPIRY", "cert.pem) expires at"},
			[]string{`alarm="TLSEXPIRY"`, `redoubt_tls_certificate_expiry_timestamp_seconds{directive="tls-cert-file"}`}},
	}
}

func shardProblems() []injectedProblem {
	return []injectedProblem{
		{"dead shard", func(t *testing.T) *observedNode {
			first, second := startTwoShards(t, 0)
			second.srv.Close()
			return first
		}, "Some slots of the cluster are not served", []string{"no member of shard", "silent"},
			[]string{`alarm="SLOTS"`, "redoubt_shards_down{"}},

		{"stuck move", func(t *testing.T) *observedNode {
			first, second := startTwoShards(t, time.Hour)
			first.Want("RAFT SHARD MOVE 0-99 "+second.addr, "OK")
			return first // the alarm is raised in the other shard
		}, "a slot move is stuck", []string{"ALARM STUCKMOVE", "the clock of shard", "0 of 100 slots have arrived"},
			[]string{"redoubt_slots_served{", "redoubt_move_progress_ratio{"}},

		{"removed shard", func(t *testing.T) *observedNode {
			first, second := startTwoShards(t, 0)
			first.Want("RAFT SHARD REMOVE "+second.addr, "OK")
			return second
		}, "This shard was removed from its cluster", []string{"ALARM REMOVED"}, []string{`alarm="REMOVED"`, "redoubt_health 3"}},
	}
}

// TestHealthNamesTheCause injects all problems first, since most alarms wait for five seconds.
func TestHealthNamesTheCause(t *testing.T) {
	problems := append(groupProblems(), shardProblems()...)
	var nodes []*observedNode
	for _, p := range problems {
		nodes = append(nodes, p.inject(t))
	}
	for i, p := range problems {
		t.Run(p.name, func(t *testing.T) {
			n := nodes[i]
			awaitTexts(t, func() string { return strings.SplitN(n.status(), "\n", 2)[0] }, p.title)
			awaitTexts(t, n.status, p.details...)
			awaitTexts(t, func() string { return n.fetch("GET", "/metrics") }, p.metrics...)
			awaitTexts(t, func() string { return n.fetch("POST", "/console/group") }, p.title)
		})
	}
}
