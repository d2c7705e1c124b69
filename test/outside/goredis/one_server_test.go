package goredis

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// TestOneServerBehindHAProxy runs fetchSockets of Socket.IO and getWorkers of BullMQ.
func TestOneServerBehindHAProxy(t *testing.T) {
	t.Parallel()
	haproxy, script := need.Program(t, "haproxy"), nodeProgram(t, "../npm", "one_server.js")
	_, addrs := startVoters(t, "--client-scope", "group", "--read-consistency", "lease", "--durability", "replicated")
	port, dir := process.MustPort(t), t.TempDir()
	config := fmt.Sprintf("listen redoubt\n bind 127.0.0.1:%d\n mode tcp\n balance roundrobin\n", port)
	for i, addr := range addrs {
		config += fmt.Sprintf(" server n%d %s\n", i, addr)
	}
	if err := os.WriteFile(filepath.Join(dir, "haproxy.cfg"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	proxy, err := process.Launch(haproxy+" -db -n 200 -f haproxy.cfg", port, dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(proxy.Kill)
	process.Eventually(t, func() error {
		c, err := wire.Dial(proxy.Addr, programMax)
		if err != nil {
			return err
		}
		return c.Close()
	})
	runIn(t, ".", append(script, strconv.Itoa(port))...)
}
