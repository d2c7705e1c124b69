package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/cluster"
)

// TestSettingsSurviveUpgrade grows a cache and adds users at run time. Only the member that is
// upgraded last has rewritten its file, and that was before the last user was added.
func TestSettingsSurviveUpgrade(t *testing.T) {
	g, dir := newGroup(t), t.TempDir()
	restart := func(n *cluster.Node, program string) { // the file has to be the first argument
		script := filepath.Join(t.TempDir(), "start")
		g.check(os.WriteFile(script, fmt.Appendf(nil, "#!/bin/sh\nexec %q %q \"$@\"\n", program, filepath.Join(dir, n.Name)), 0o700))
		n.Kill()
		g.start(n, script)
	}
	for _, n := range g.Nodes {
		const text = "bind 127.0.0.1\nmaxmemory 5mb\nmaxmemory-policy allkeys-lru\nuser first on nopass ~* +txn -del\n"
		g.check(os.WriteFile(filepath.Join(dir, n.Name), []byte(text), 0o600))
		restart(n, g.old)
	}
	last := g.Nodes[2]
	for _, line := range []string{"CONFIG SET maxmemory 100mb", "ACL SETUSER second on", "CONFIG REWRITE", "ACL SETUSER third on"} {
		g.awaitReply(last, "OK", strings.Fields(line)...)
	}
	for _, n := range g.Nodes {
		g.awaitReply(n, "104857600", "CONFIG", "GET", "maxmemory")
	}
	for i := range 100 {
		g.awaitReply(last, "OK", "SET", fmt.Sprint(i), strings.Repeat("v", 100_000))
	}
	for _, n := range g.Nodes {
		restart(n, g.new)
		g.awaitReply(n, "104857600", "CONFIG", "GET", "maxmemory")
		g.awaitReply(n, "100", "DBSIZE")
		g.awaitReply(n, `"first" "second" "third"`, "ACL", "USERS")
	}

	g.stage("an edit changes only its own user")
	g.awaitReply(last, "OK", "ACL", "SETUSER", "first", "off")
	const edited = "bind 127.0.0.1\nmaxmemory 5mb\nmaxmemory-policy allkeys-lru\nuser first on nopass ~* +txn -del\nuser fourth on\n"
	for _, n := range []*cluster.Node{g.Nodes[0], last} { // the last one loses what it has written
		g.check(os.WriteFile(filepath.Join(dir, n.Name), []byte(edited), 0o600))
		restart(n, g.new)
		g.awaitReply(n, `"first" "fourth" "second" "third"`, "ACL", "USERS")
		g.awaitReply(n, `"off"`, "ACL", "GETUSER", "first")
	}
}
