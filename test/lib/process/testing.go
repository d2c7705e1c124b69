package process

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simnet"
)

// The functions of this file fail the test instead of returning an error.

// waitMax limits what takes a moment on an idle machine.
const waitMax = 2 * time.Minute

// Command returns the command line [Redoubt] for a program.
func Command(program string) string { return strings.ReplaceAll(Redoubt, "{redoubt}", program) }

// BeforeRealNode is called with each test that asks for the program or for a port. TestMain may set
// it, to skip those tests.
var BeforeRealNode = func(testing.TB) {}

// MustBuild is [Build] into a directory of the test.
func MustBuild(t testing.TB) string {
	t.Helper()
	BeforeRealNode(t)
	program, err := Build(t.TempDir())
	check(t, err)
	return program
}

// MustResolve is [Resolve] with a directory of the test.
func MustResolve(t testing.TB, name string) string {
	t.Helper()
	BeforeRealNode(t)
	command, err := Resolve(name, t.TempDir())
	check(t, err)
	return command
}

// MustPort is [FreePort] on the network of a test, which may be simulated: see [simnet.Run].
func MustPort(t testing.TB) int {
	t.Helper()
	BeforeRealNode(t)
	if p := simnet.Of(t); p != nil {
		return p.NewPort()
	}
	port, err := FreePort()
	check(t, err)
	return port
}

// MustStart is [Start] for a server that is killed at the end of the test. If the test has failed,
// it shows the end of the server's log.
func MustStart(t testing.TB, command string, port int, dir string, more ...string) *Server {
	t.Helper()
	s, err := Start(command, port, dir, waitMax, more...)
	check(t, err)
	t.Cleanup(func() {
		s.Kill()
		if t.Failed() {
			t.Logf("the log of %s ends with:\n%s", s.Addr, s.Tail())
		}
	})
	return s
}

// MustServe is [MustStart] for a name (see [Resolve]), on a free port and in a new directory.
func MustServe(t testing.TB, name string, more ...string) *Server {
	t.Helper()
	return MustStart(t, MustResolve(t, name), MustPort(t), t.TempDir(), more...)
}

// MustRestart kills the server, and returns a new process with the same command line.
func (s *Server) MustRestart(t testing.TB) *Server {
	t.Helper()
	s.Kill()
	return MustStart(t, s.args[0], s.Port, s.Dir, s.args[1:]...)
}

// Eventually polls condition until it returns no error.
func Eventually(t testing.TB, condition func() error) {
	t.Helper()
	check(t, Until(waitMax, condition))
}

// Await polls until a condition holds, which what describes.
func Await(t testing.TB, what string, holds func() bool) {
	t.Helper()
	Eventually(t, func() error {
		if !holds() {
			return errors.New(what)
		}
		return nil
	})
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
