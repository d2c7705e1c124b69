// Package redistest starts a real redis-server to compare replies with, for tests of packages that
// have no server of their own. Tests of whole servers use test/lib/process.
package redistest

import (
	"bufio"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const readyText = "eady to accept connections" // versions differ in the first letter

// Server is a redis-server that runs until the test ends.
type Server struct {
	Socket string // a unix socket
	Dir    string // its data directory
}

// Path returns the path of redis-server. Without one the test is skipped.
func Path(t testing.TB) string {
	t.Helper()
	return need.Program(t, "redis-server")
}

// Start starts a redis-server with an empty data set and these arguments. It skips the test if
// redis-server is not installed.
func Start(t testing.TB, args ...string) *Server {
	t.Helper()
	path := Path(t)
	dir, err := os.MkdirTemp("", "redis") // t.TempDir is too long for a unix socket on some systems
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	s := &Server{Socket: filepath.Join(dir, "s"), Dir: dir}
	server := exec.Command(path, append(args, "--port", "0", "--unixsocket", s.Socket, "--dir", dir)...)
	out, err := server.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Process.Kill(); server.Wait() })
	lines := bufio.NewScanner(out)
	for lines.Scan() && !strings.Contains(lines.Text(), readyText) {
	}
	go io.Copy(io.Discard, out) // exits with the server
	return s
}

// Dial returns a connection that lasts until the test ends.
func (s *Server) Dial(t testing.TB) net.Conn {
	t.Helper()
	conn, err := net.Dial("unix", s.Socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// Commands returns commands as a server sends or stores them, one for each line.
func Commands(lines ...string) string {
	var b []byte
	for _, line := range lines {
		b = wire.AppendCommand(b, strings.Fields(line)...)
	}
	return string(b)
}
