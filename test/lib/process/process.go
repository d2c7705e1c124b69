// Package process runs a server as a real process, as an operator does: it starts it from a command
// line, waits for the log to say that it is ready, and stops it with a signal. Black-box tests and
// benchmarks use it for this server and for redis-server.
package process

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	readyLine = "Ready to accept connections" // logged by both servers when they are ready
	tailLines = 40                            // of the log, kept for error messages

	// Client ports are below the range that kernels use for outgoing connections, so no client of a
	// test can take the port of a server that is about to restart. The Raft port is the client port
	// plus 10000, which is below that range too.
	portFirst      = 20000
	portLast       = 22700
	raftPortOffset = 10000

	untilPause = 20 * time.Millisecond  // at most, between two calls by Until
	slowPause  = 250 * time.Millisecond // the same for UntilSlowly
	pauseSteps = 20                     // in which a pause grows to its maximum

	// parallel is how many tests that call t.Parallel run at once. They mostly wait for disks and
	// for other nodes, so there are more of them than CPUs.
	parallel = 4
)

// Command lines with placeholders for {port} and {dir}. Two single quotes stand for an empty
// argument.
const (
	// Redis is redis-server with an fsync before every acknowledgement, since this server promises
	// the same.
	Redis = "redis-server --port {port} --dir {dir} --appendonly yes --appendfsync always --save ''"
	// Redoubt is this server with its defaults.
	Redoubt = "{redoubt} --port {port} --dir {dir}"
)

// ErrNotReady means that the server exited during startup.
var ErrNotReady = errors.New("process: the server ended before it was ready")

// Handle controls a process, which may be simulated.
type Handle interface {
	Signal(os.Signal) error
	// Wait returns when the process has exited. The result is nil for exit code 0.
	Wait() error
}

// commandHandle is the Handle of a real process.
type commandHandle struct{ *exec.Cmd }

func (h commandHandle) Signal(signal os.Signal) error { return h.Process.Signal(signal) }

// Server is one running process.
type Server struct {
	Addr string // where clients connect
	Port int
	Pid  int    // 0 if the process is simulated
	Dir  string // the data directory

	handle Handle
	args   []string      // the command line
	ready  chan struct{} // closed when the log says that the server is ready
	done   chan struct{} // closed when the process has exited and its log is read to the end

	mu    sync.Mutex // guards tail and state
	tail  []string
	state error
}

// BuildAndRun builds the server, stores its path in program, and runs the tests of a package.
// TestMain exits with the result.
func BuildAndRun(tests interface{ Run() int }, program *string) int {
	dir, err := os.MkdirTemp("", "redoubt-test-")
	if err == nil {
		defer os.RemoveAll(dir)
		*program, err = Build(dir)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return Run(tests)
}

// Run runs the tests of a package, several at once. TestMain exits with the result.
func Run(tests interface{ Run() int }) int {
	if err := flag.Set("test.parallel", strconv.Itoa(parallel)); err != nil { // the command line is parsed later, and overrides this
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return tests.Run()
}

// Resolve returns the command line for a name: for "redoubt" it builds the server into dir, for
// "redis" it uses the installed redis-server, and anything else is a command line already.
func Resolve(name, dir string) (string, error) {
	switch name {
	case "redis":
		return Redis, nil
	case "", "redoubt":
		binary, err := Build(dir)
		return strings.ReplaceAll(Redoubt, "{redoubt}", binary), err
	}
	return name, nil
}

// FreePort returns a client port on which no process listens, and whose Raft port is free too.
// While this process lives, no other call returns the same port, in any process.
func FreePort() (int, error) {
	for range 500 {
		port := portFirst + rand.IntN(portLast-portFirst)
		if reservePort(port) && free(port) && free(port+raftPortOffset) {
			return port, nil
		}
	}
	return 0, errors.New("process: no free port")
}

// reservePort reserves the port by opening the UDP port of the same number, which no server here
// uses. Its goroutine keeps it open.
func reservePort(port int) bool {
	c, err := net.ListenPacket("udp", "127.0.0.1:"+strconv.Itoa(port))
	if err != nil {
		return false
	}
	go c.ReadFrom(make([]byte, 1))
	return true
}

func free(port int) bool {
	l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
	if err != nil {
		return false
	}
	return l.Close() == nil
}

// Launch starts the command on the port and the data directory and does not wait for it to be
// ready.
func Launch(command string, port int, dir string, more ...string) (*Server, error) {
	return LaunchLogged(io.Discard, command, port, dir, more...)
}

// LaunchLogged is Launch, and copies what the server prints to output.
func LaunchLogged(output io.Writer, command string, port int, dir string, more ...string) (*Server, error) {
	noteSources()
	var args []string
	for _, field := range strings.Fields(command) {
		if field == "''" {
			field = ""
		}
		args = append(args, strings.NewReplacer("{port}", strconv.Itoa(port), "{dir}", dir).Replace(field))
	}
	cmd := exec.Command(args[0], append(args[1:], more...)...)
	cmd.Dir = dir
	log, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	cmd.Stdout, cmd.Stderr = w, w
	err = cmd.Start()
	w.Close()
	if err != nil {
		log.Close()
		return nil, err
	}
	s := Attach(commandHandle{cmd}, log, output, port, dir)
	s.Pid = cmd.Process.Pid
	s.args = cmd.Args
	return s, nil
}

// Attach returns the Server of a process that has been started. It copies log to output. The log
// must end when the process exits.
func Attach(h Handle, log io.ReadCloser, output io.Writer, port int, dir string) *Server {
	s := &Server{Addr: "127.0.0.1:" + strconv.Itoa(port), Port: port, Dir: dir,
		handle: h, ready: make(chan struct{}), done: make(chan struct{})}
	go s.readLog(log, output)
	return s
}

// Start launches the command and returns when it is ready.
func Start(command string, port int, dir string, within time.Duration, more ...string) (*Server, error) {
	s, err := Launch(command, port, dir, more...)
	if err != nil {
		return nil, err
	}
	if err := s.WaitReady(within); err != nil {
		s.Kill()
		return nil, err
	}
	return s, nil
}

// Serve is Start for a name (see Resolve), on a free port and with a new data folder in base.
func Serve(name, base string, within time.Duration, more ...string) (*Server, error) {
	command, err := Resolve(name, base)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(base, "data-")
	if err != nil {
		return nil, err
	}
	port, err := FreePort()
	if err != nil {
		return nil, err
	}
	return Start(command, port, dir, within, more...)
}

// WaitReady returns when the server has logged that it accepts connections. Otherwise it returns an
// error with the server's output.
func (s *Server) WaitReady(within time.Duration) error {
	timeout := time.NewTimer(within)
	defer timeout.Stop()
	select {
	case <-s.ready:
		return nil
	case <-s.done:
		return fmt.Errorf("%w (%v)\n%s", ErrNotReady, s.state, s.Tail())
	case <-timeout.C:
		return fmt.Errorf("process: not ready within %s\n%s", within, s.Tail())
	}
}

// Done is closed when the process has exited.
func (s *Server) Done() <-chan struct{} { return s.done }

// Signal sends a signal, unless the process has exited.
func (s *Server) Signal(signal os.Signal) { _ = s.handle.Signal(signal) }

// Kill sends SIGKILL and returns when the process is gone.
func (s *Server) Kill() {
	s.Signal(syscall.SIGKILL)
	<-s.done
}

// Stop sends SIGTERM and waits for the server to exit. It returns nil for exit code 0 within the
// timeout.
func (s *Server) Stop(within time.Duration) error {
	s.Signal(syscall.SIGTERM)
	timeout := time.NewTimer(within)
	defer timeout.Stop()
	select {
	case <-s.done:
		return s.state
	case <-timeout.C:
		s.Kill()
		return fmt.Errorf("process: still there %s after SIGTERM\n%s", within, s.Tail())
	}
}

// Tail returns the last lines of the log.
func (s *Server) Tail() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Join(s.tail, "\n")
}

// RSS returns the resident memory of the process in bytes.
func (s *Server) RSS() (int64, error) { return s.status("VmRSS") }

// PeakRSS returns the largest resident memory that the process ever had, or 0 if the system does
// not report it.
func (s *Server) PeakRSS() int64 {
	n, _ := s.status("VmHWM")
	return n
}

// status reads a number of bytes from /proc, which exists only on Linux.
func (s *Server) status(field string) (int64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.Pid))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(status)) {
		var kib int64
		if n, _ := fmt.Sscanf(line, field+": %d kB", &kib); n == 1 {
			return kib << 10, nil
		}
	}
	return 0, fmt.Errorf("process: no %s in /proc", field)
}

// readLog reads the log to its end, then reaps the process.
func (s *Server) readLog(log io.ReadCloser, output io.Writer) {
	defer log.Close()
	ready := false
	lines := bufio.NewReader(log)
	for {
		line, err := lines.ReadString('\n')
		if line != "" {
			io.WriteString(output, line)
			s.remember(strings.TrimRight(line, "\n"))
		}
		if !ready && strings.Contains(line, readyLine) {
			ready = true
			close(s.ready)
		}
		if err != nil {
			break
		}
	}
	s.state = s.handle.Wait() // read by others only after done is closed
	close(s.done)
}

func (s *Server) remember(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.tail) == tailLines {
		s.tail = append(s.tail[:0], s.tail[1:]...)
	}
	s.tail = append(s.tail, line)
}

// Until polls condition until it returns no error. After max it returns the last error.
func Until(max time.Duration, condition func() error) error { return poll(max, untilPause, condition) }

// UntilSlowly is [Until] with longer pauses, for a condition that runs a program. At the pace of
// Until, that would use much of a CPU for the whole wait.
func UntilSlowly(max time.Duration, condition func() error) error {
	return poll(max, slowPause, condition)
}

func poll(max, pauseMax time.Duration, condition func() error) error {
	tick := time.NewTicker(pauseMax)
	defer tick.Stop()
	end := time.Now().Add(max)
	step := pauseMax / pauseSteps
	for pause := step; ; pause = min(pause+step, pauseMax) {
		tick.Reset(pause)
		err := condition()
		if err == nil {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("not within %s: %w", max, err)
		}
		<-tick.C
	}
}
