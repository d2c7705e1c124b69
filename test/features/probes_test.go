package features

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// probedNode is a server with a port for probes.
type probedNode struct {
	*process.Server
	probes int
}

func startProbed(t *testing.T, args ...string) *probedNode {
	t.Helper()
	port := process.MustPort(t)
	return &probedNode{serve(t, append(args, "--metrics-port", strconv.Itoa(port))...), port}
}

func (n *probedNode) get(path string) (int, string, error) {
	client := http.Client{Timeout: 10 * time.Second}
	r, err := client.Get(fmt.Sprintf("http://127.0.0.1:%d%s", n.probes, path))
	if err != nil {
		return 0, "", err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	return r.StatusCode, string(body), err
}

func (n *probedNode) want(t *testing.T, path string, status int, text string) {
	t.Helper()
	got, body, err := n.get(path)
	if err != nil || got != status || !strings.Contains(body, text) {
		t.Errorf("%s: %d %.2000q %v, want %d with %q", path, got, body, err, status, text)
	}
}

func TestProbesAndMetrics(t *testing.T) {
	t.Parallel()
	a := startProbed(t)
	a.want(t, "/livez", 200, "ok")
	a.want(t, "/readyz", 200, "ok")
	a.want(t, "/other", 404, "")
	a.want(t, "/metrics", 200, "\ngo_goroutines ")
	c := wire.MustDial(t, a.Addr)
	for _, line := range []string{"SET k v", "GET k", "GET k", "INCR k", "GET", "SUBSCRIBE c"} {
		c.Ask(t, strings.Fields(line)...)
	}
	_, body, err := a.get("/metrics")
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{
		`redoubt_commands_total{command="get"} 2`, `redoubt_commands_total{command="set"} 1`,
		`redoubt_commands_failed_total{command="incr"} 1`,
		`redoubt_commands_rejected_total{command="get"} 1`, `redoubt_command_latency_seconds_count{command="get"} 2`,
		"redoubt_keyspace_hits_total 2", "redoubt_keyspace_misses_total 0",
		"redoubt_keys 1", "redoubt_revision 1", "redoubt_ready 1", "redoubt_raft_is_leader 1", "redoubt_raft_members 1",
		"redoubt_alarm_nospace 0",
		"# TYPE redoubt_commands_total counter", "# TYPE redoubt_command_latency_seconds histogram",
		`redoubt_command_latency_seconds_bucket{command="set",le="1.073741824"} 1`,
		`redoubt_command_latency_seconds_bucket{command="get",le="1.073741824"} 2`,
		`redoubt_command_latency_seconds_bucket{command="set",le="1.024e-06"} 0`, "redoubt_leader_changes_total 1",
		"# TYPE redoubt_build_info gauge", "# TYPE redoubt_fsync_seconds histogram", "# TYPE redoubt_disk_free_bytes gauge",
		"# TYPE go_goroutines gauge", "# TYPE process_open_fds gauge",
	} {
		if !strings.Contains(body, line+"\n") {
			t.Errorf("/metrics lacks %q", line)
		}
	}
	if t.Failed() {
		t.Log(body)
	}
	b := startProbed(t, "--join", a.Addr)
	process.Await(t, "the new member to be ready", func() bool { status, _, _ := b.get("/readyz"); return status == 200 })
	process.Await(t, "two members", func() bool {
		_, body, _ := b.get("/metrics")
		return strings.Contains(body, "redoubt_raft_members 2\n")
	})
	// Without a quorum a node is alive and not ready.
	if err := syscall.Kill(a.Pid, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	process.Await(t, "not ready", func() bool { status, _, _ := b.get("/readyz"); return status == 503 })
	b.want(t, "/livez", 200, "ok")
	process.Await(t, "ready except for the quorum", func() bool { status, _, _ := b.get("/readyz?exclude=quorum"); return status == 200 })
	b.want(t, "/metrics", 200, "redoubt_up_seconds")
	if err := syscall.Kill(a.Pid, syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	process.Await(t, "ready again", func() bool { status, _, _ := b.get("/readyz"); return status == 200 })
}

// TestProfiles reads the profiles of time and memory. They are available under the same conditions
// as DEBUG, and never show the command line.
func TestProfiles(t *testing.T) {
	t.Parallel()
	startProbed(t).want(t, "/debug/pprof/heap", 403, "enable-debug-command")
	n := startProbed(t, "--enable-debug-command", "local", "--requirepass", "hidden")
	n.want(t, "/debug/pprof/", 200, "goroutine")
	n.want(t, "/debug/pprof/goroutine?debug=1", 200, "evloop")
	n.want(t, "/debug/pprof/profile?seconds=1", 200, "")
	if status, body, err := n.get("/debug/pprof/cmdline"); err != nil || status == 200 || strings.Contains(body, "hidden") {
		t.Errorf("the command line is told: %d %q %v", status, body, err)
	}
}
