package setup

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// namedMember is HAProxy in front of one mock member, with a mock name server for its resolver.
type namedMember struct {
	address  string
	proxy    *process.Server
	dir      string
	isKnown  atomic.Bool // the name server answers 127.0.0.1, and otherwise NXDOMAIN
	refusals atomic.Int64
}

// startNamedMember applies changes, which are pairs of an old and a new text, to the file.
func startNamedMember(t *testing.T, host string, changes ...string) *namedMember {
	haproxy, port, dir := need.Program(t, "haproxy"), process.MustPort(t), t.TempDir()
	m := &namedMember{address: fmt.Sprint("127.0.0.1:", port), dir: dir}
	nameServer, err := net.ListenPacket("udp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { nameServer.Close() })
	go m.serveNames(nameServer)
	member := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(member.Close)
	_, memberPort, _ := net.SplitHostPort(member.Listener.Addr().String())

	text, err := haproxyConfig([]string{host})
	must(t, err)
	config := strings.NewReplacer(append(changes, "6379", memberPort, "9121", memberPort, " send-proxy-v2", "",
		"127.0.0.1:6380", m.address, "6389", fmt.Sprint(process.MustPort(t)),
		"parse-resolv-conf", "nameserver mock "+nameServer.LocalAddr().String(),
		"resolve 2s", "resolve 100ms\n    timeout retry 100ms")...).Replace(string(text))
	must(t, os.WriteFile(filepath.Join(dir, haproxyFile), []byte(config), publicMode))
	m.proxy, err = process.Launch(haproxy+" -db -n 100 -f "+haproxyFile, port, dir)
	must(t, err)
	t.Cleanup(m.proxy.Kill)
	return m
}

func (m *namedMember) serveNames(conn net.PacketConn) {
	const headerBytes, typeAndClassBytes = 12, 4
	for query := make([]byte, 512); ; {
		_, from, err := conn.ReadFrom(query)
		if err != nil {
			return
		}
		section := query[headerBytes:][:bytes.IndexByte(query[headerBytes:], 0)+1+typeAndClassBytes]
		header, record := "\x81\x80\x00\x01\x00\x01\x00\x00\x00\x00", "\xc0\x0c\x00\x01\x00\x01\x00\x00\x00\x05\x00\x04\x7f\x00\x00\x01"
		if !m.isKnown.Load() {
			header, record = "\x81\x83\x00\x01\x00\x00\x00\x00\x00\x00", ""
			m.refusals.Add(1)
		}
		_, _ = conn.WriteTo([]byte(string(query[:2])+header+string(section)+record), from)
	}
}

func (m *namedMember) ask() error {
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	reply, err := client.Get("http://" + m.address)
	if err != nil {
		return err
	}
	return reply.Body.Close()
}

// awaitFailedLookups outlasts the retries of several lookups.
func (m *namedMember) awaitFailedLookups(t *testing.T) {
	m.isKnown.Store(false)
	want := m.refusals.Load() + 30
	process.Await(t, "lookups have failed", func() bool { return m.refusals.Load() >= want })
}

func TestHAProxyFindsANameThatReturns(t *testing.T) {
	t.Parallel()
	m := startNamedMember(t, "member.test", "libc,none", "none") // the system's lookup fails
	if m.awaitFailedLookups(t); m.ask() == nil {
		t.Fatal("a member without an address has answered")
	}
	m.isKnown.Store(true)
	process.Eventually(t, m.ask)
	m.awaitFailedLookups(t)
	process.Eventually(t, m.ask)
}

func TestHAProxyKeepsANameThatOnlyTheSystemKnows(t *testing.T) {
	t.Parallel()
	// The address stands for an entry of /etc/hosts, and the hold times have passed.
	m := startNamedMember(t, "member.test", "libc,none", "127.0.0.1", "24d", "1ms")
	m.awaitFailedLookups(t)
	process.Eventually(t, m.ask)
}
