package robust

import (
	"bufio"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	startMax = time.Minute
	replyMax = time.Minute // until something hangs
)

var stopMax = need.Latency(2 * time.Second) // the promised limit for the end after SIGTERM

// binary is the server under test, built once for all tests of this package.
var binary string

func TestMain(m *testing.M) { os.Exit(process.BuildAndRun(m, &binary)) }

func command() string { return binary + " --port {port} --dir {dir}" }

// start starts a server in a directory of its own, or in dir.
func start(t *testing.T, dir string, more ...string) *process.Server {
	t.Helper()
	if dir == "" {
		dir = t.TempDir()
	}
	return process.MustStart(t, command(), process.MustPort(t), dir, more...)
}

// raw returns a connection on which a test can send any bytes.
func raw(t *testing.T, addr string) *net.TCPConn {
	t.Helper()
	c, err := net.DialTimeout("tcp", addr, replyMax)
	if err != nil {
		t.Fatal(err)
	}
	c.SetDeadline(time.Now().Add(replyMax))
	t.Cleanup(func() { c.Close() })
	return c.(*net.TCPConn)
}

// send writes bytes. It ignores errors, since the server may have closed the connection.
func send(c net.Conn, text string) { io.WriteString(c, text) }

// rest reads until the server closes the connection.
func rest(t *testing.T, c net.Conn) string {
	t.Helper()
	b, err := io.ReadAll(c)
	if err != nil && !strings.Contains(err.Error(), "reset") {
		t.Errorf("the connection was not closed after %.80q: %v", b, err)
	}
	return string(b)
}

// line reads up to a line end.
func line(t *testing.T, c net.Conn) string {
	t.Helper()
	s, err := bufio.NewReaderSize(c, 16).ReadString('\n')
	if err != nil {
		t.Fatalf("no reply: %v", err)
	}
	return s
}

// bulk returns a command as clients send it.
func bulk(args ...string) string { return string(wire.AppendCommand(nil, args...)) }

// descriptors counts the process's open files, without those of its data: the server opens and
// closes them in its own time. It also opens its statm at some point, and keeps it.
func descriptors(t *testing.T, srv *process.Server) (count int) {
	t.Helper()
	fds := "/proc/" + strconv.Itoa(srv.Pid) + "/fd"
	names, err := os.ReadDir(fds)
	if err != nil {
		t.Skipf("no /proc: %v", err)
	}
	for _, name := range names {
		to, err := os.Readlink(filepath.Join(fds, name.Name()))
		if err == nil && !strings.HasPrefix(to, srv.Dir) && filepath.Base(to) != "statm" {
			count++
		}
	}
	return count
}
