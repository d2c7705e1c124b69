package setup

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// TestHAProxyLeavesNoClientInAnOldProcess: that process checks no members, so the client would
// hang at one that freezes.
func TestHAProxyLeavesNoClientInAnOldProcess(t *testing.T) {
	t.Parallel()
	m := startNamedMember(t, "127.0.0.1", "hard-stop-after 15s", "hard-stop-after 1s")
	process.Eventually(t, m.ask)
	c, err := net.Dial("tcp", m.address)
	must(t, err)
	defer c.Close()
	_, err = io.WriteString(c, "GET / HTTP/1.1\r\nHost: member\r\n\r\n")
	must(t, err)
	input := bufio.NewReader(c)
	reply, err := http.ReadResponse(input, nil)
	must(t, err)
	must(t, reply.Body.Close())

	next, err := process.Launch(fmt.Sprint(need.Program(t, "haproxy"), " -db -n 100 -f ", haproxyFile, " -sf ", m.proxy.Pid), 0, m.dir)
	must(t, err)
	t.Cleanup(next.Kill)
	must(t, c.SetDeadline(time.Now().Add(20*time.Second)))
	if _, err := input.ReadByte(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the connection is still open: %v", err)
	}
	process.Eventually(t, m.ask)
}
