package leaving

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

var transports = []string{"TCP", "unix", "TLS 1.2", "TLS 1.3"}

// target is the server that the clients use.
type target struct {
	address, tlsAddress, socketPath string
	authority                       *certs.Authority
}

func newTarget(t *testing.T) (g *target, options []string) {
	dir, err := os.MkdirTemp("", "") // short enough for a unix socket
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	port := strconv.Itoa(process.MustPort(t))
	g = &target{tlsAddress: "127.0.0.1:" + port, socketPath: filepath.Join(dir, "s"), authority: certs.NewAuthority(t)}
	id := g.authority.Issue(t, "127.0.0.1")
	return g, []string{"--unixsocket", g.socketPath, "--tls-port", port, "--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile,
		"--tls-ca-cert-file", g.authority.File, "--tls-auth-clients", "no"}
}

func startSingleNode(t *testing.T, command string) *target {
	g, options := newTarget(t)
	g.address = process.MustStart(t, command, process.MustPort(t), t.TempDir(), options...).Addr
	return g
}

// startFollower adds a member to a group of two, which keeps its leader.
func startFollower(t *testing.T, program string) *target {
	rig := cluster.MustForm(t, program, 2, strings.Fields("--durability replicated --read-consistency lease --client-scope group "+
		"--heartbeat-interval 200 --election-timeout 5000")...)
	g, options := newTarget(t)
	n, err := rig.Add()
	must(t, err)
	n.Args = append(options, "--join", rig.Nodes[0].Addr())
	n.MustStart(t)
	g.address = n.Addr()
	return g
}

// forbidRing makes io_uring fail in the processes that this goroutine starts, as Docker does. The
// thread ends with the goroutine.
func forbidRing(t *testing.T) {
	runtime.LockOSThread()
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_IO_URING_SETUP, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	must(t, unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	_, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(program)))
	if errno != 0 {
		t.Fatal(errno)
	}
}

// socket is a TCP or unix connection.
type socket interface {
	net.Conn
	syscall.Conn
	CloseWrite() error
}

// stream is a socket, or TLS on it.
type stream interface {
	net.Conn
	CloseWrite() error
}

// dial connects. A narrow TCP connection takes a few kilobytes at a time, as a congested one does.
func (g *target) dial(transport string, isNarrow bool) (stream, socket, error) {
	network, address, version := "tcp", g.address, map[string]uint16{"TLS 1.2": tls.VersionTLS12, "TLS 1.3": tls.VersionTLS13}[transport]
	if transport == "unix" {
		network, address = "unix", g.socketPath
	} else if version != 0 {
		address = g.tlsAddress
	}
	var dialer net.Dialer
	if isNarrow && network == "tcp" {
		dialer.Control = func(_, _ string, c syscall.RawConn) error {
			return c.Control(func(fd uintptr) {
				_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, 1460)
				_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, 4096)
			})
		}
	}
	c, err := dialer.Dial(network, address)
	if err != nil {
		return nil, nil, err
	}
	if version == 0 {
		return c.(socket), c.(socket), nil
	}
	// With a session cache the server sends a ticket, which some clients leave unread.
	secure := tls.Client(c, &tls.Config{RootCAs: g.authority.Pool, ServerName: "127.0.0.1", MinVersion: version, MaxVersion: version,
		ClientSessionCache: tls.NewLRUClientSessionCache(1)})
	return secure, c.(socket), secure.Handshake()
}

// awaitSent returns when the client's kernel has passed on all input. A reset would discard the
// rest, which no server could then run.
func awaitSent(s socket) error {
	raw, err := s.SyscallConn()
	if _, isTCP := s.(*net.TCPConn); !isTCP || err != nil {
		return err
	}
	return process.Until(patience, func() (err error) {
		_ = raw.Control(func(fd uintptr) {
			if unsent, _ := unix.IoctlGetInt(int(fd), unix.SIOCOUTQNSD); unsent > 0 {
				err = fmt.Errorf("the server does not take the last %d bytes", unsent)
			}
		})
		return err
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
