package dial

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// nameserver says what a lookup does.
type nameserver struct {
	delay time.Duration
	ip    string
	err   error
}

func dialerWith(current *atomic.Pointer[nameserver]) *Dialer {
	return &Dialer{lookupIP: func(ctx context.Context, _ string) ([]netip.Addr, error) {
		n := current.Load()
		select {
		case <-time.After(n.delay):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if n.err != nil {
			return nil, n.err
		}
		return []netip.Addr{netip.MustParseAddr(n.ip)}, nil
	}}
}

// TestEverySequenceOfNameservers looks a host up as a member does: again and again, for a second
// each time. The host moves with each change of the nameserver.
func TestEverySequenceOfNameservers(t *testing.T) {
	kinds := []nameserver{{}, {delay: 5 * time.Second}, {delay: time.Hour}, {err: &net.DNSError{IsTemporary: true}},
		{err: &net.DNSError{IsNotFound: true}}}
	for sequence := range len(kinds) * len(kinds) * len(kinds) {
		synctest.Test(t, func(t *testing.T) {
			var current atomic.Pointer[nameserver]
			d, want := dialerWith(&current), "[]"
			for step, rest := 0, sequence; step < 3; step, rest = step+1, rest/len(kinds) {
				n, known := kinds[rest%len(kinds)], want
				if n.ip = "127.0.0." + strconv.Itoa(step+1); n.err == nil && n.delay < lookupMax {
					want = "[" + n.ip + "]"
				}
				current.Store(&n)
				for began := time.Now(); time.Since(began) < 10*time.Second; <-time.After(time.Second) {
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					askedAt := time.Now()
					ips, err := d.Lookup(ctx, "member")
					cancel()
					got, isDue := fmt.Sprint(ips), askedAt.Sub(began) >= n.delay
					if got != want && (got != known || isDue) || (err == nil) != (ips != nil) {
						t.Fatalf("sequence %d, step %d: %s, %v; want %s", sequence, step, got, err, want)
					}
					if took := time.Since(askedAt); known != "[]" && took > freshWaitMax {
						t.Fatalf("sequence %d, step %d: a known host takes %s", sequence, step, took)
					}
				}
				<-time.After(lookupMax)
			}
		})
	}
}

func TestHostIsForgottenOnlyWithItsNameAndItsListener(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	var current atomic.Pointer[nameserver]
	d := dialerWith(&current)
	check := func(n nameserver, connects, isKnown bool) {
		t.Helper()
		current.Store(&n)
		conn, dialErr := d.TCP(t.Context(), "member:"+port, 0)
		if dialErr == nil {
			conn.Close()
		}
		if _, err := d.Lookup(t.Context(), "member"); (dialErr == nil) != connects || (err == nil) != isKnown {
			t.Errorf("%+v: connecting: %v; lookup: %v", n, dialErr, err)
		}
	}
	check(nameserver{ip: "127.0.0.1"}, true, true)
	check(nameserver{err: &net.DNSError{IsNotFound: true}}, true, true)
	l.Close()
	check(nameserver{err: &net.DNSError{IsTemporary: true}}, false, true)
	check(nameserver{err: &net.DNSError{IsNotFound: true}}, false, false)
}

// The search domains are those of this machine, so that row may have no failure.
func TestHostIsRememberedIfAnyQueryFails(t *testing.T) {
	const headerBytes, typeA, serverFailure, nameError = 12, 1, 2, 3
	defer func(before *net.Resolver) { net.DefaultResolver = before }(net.DefaultResolver)
	for name, fails := range map[string]func(isBare, isIPv4 bool) bool{
		"none": func(_, _ bool) bool { return false }, "search domains": func(isBare, _ bool) bool { return !isBare },
		"IPv4": func(_, isIPv4 bool) bool { return isIPv4 },
	} {
		var hasFailed atomic.Bool
		answer := func(c net.Conn) {
			defer c.Close()
			var size uint16
			_ = binary.Read(c, binary.BigEndian, &size)
			query := make([]byte, size)
			if _, err := io.ReadFull(c, query); err != nil || size == 0 {
				return
			}
			nameBytes := bytes.IndexByte(query[headerBytes:], 0)
			end, code := headerBytes+nameBytes+5, byte(nameError)
			if fails(nameBytes == len("\x06member"), query[end-3] == typeA) {
				code = serverFailure
				hasFailed.Store(true)
			} else {
				<-time.After(20 * time.Millisecond) // so that it is the last answer
			}
			reply := append([]byte{query[0], query[1], 0x81, 0x80 | code, 0, 1, 0, 0, 0, 0, 0, 0}, query[headerBytes:end]...)
			_, _ = c.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(reply))), reply...))
		}
		net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			go answer(far)
			return near, nil
		}}
		var d Dialer
		h := d.record("member")
		h.ips, h.lookupDone = []netip.Addr{netip.MustParseAddr("127.0.0.1")}, make(chan struct{})
		d.refresh("member", h, h.ips)
		if d.forgetIfDeleted("member"); (h.ips != nil) != hasFailed.Load() {
			t.Errorf("failing queries: %s; the addresses are %v after %v", name, h.ips, h.err)
		}
	}
}

func TestIdleHostIsDisplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d Dialer
		for i := range hostsMax + 1 {
			<-time.After(time.Second)
			d.record("0")
			d.record(strconv.Itoa(i))
		}
		if len(d.hosts) != hostsMax || d.hosts["0"] == nil || d.hosts["1"] != nil {
			t.Errorf("%d hosts; the busiest: %v, the oldest: %v", len(d.hosts), d.hosts["0"], d.hosts["1"])
		}
	})
}

func TestLinkLocalAddressKeepsItsInterface(t *testing.T) {
	var d Dialer
	if ips, err := d.Lookup(t.Context(), "fe80::1%lo"); fmt.Sprint(ips) != "[fe80::1%lo]" {
		t.Errorf("got %v, %v", ips, err)
	}
}

func TestAddressOfACallerIsTriedForSomeSeconds(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	at := listener.Addr().(*net.TCPAddr).AddrPort()
	for _, stale := range []nameserver{{ip: "::1"}, {err: &net.DNSError{IsNotFound: true}}} {
		var current atomic.Pointer[nameserver]
		current.Store(&stale)
		d := dialerWith(&current)
		address := fmt.Sprint("pod:", at.Port())
		d.NoteCaller(address, at.Addr())
		d.NoteCaller("pod:1", netip.IPv6Loopback())
		for _, want := range []bool{true, false} {
			conn, err := d.TCP(t.Context(), address, 0)
			if err == nil {
				conn.Close()
			}
			if (err == nil) != want {
				t.Errorf("with %+v: %v, want a connection: %v", stale, err, want)
			}
			d.hosts[address].calledAt = time.Now().Add(-2 * callerAgeMax)
		}
	}
}

func TestRememberedAddressIsAGuess(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	conn, err := new(Dialer).connect(t.Context(), listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	synctest.Test(t, func(t *testing.T) {
		var current atomic.Pointer[nameserver]
		d := dialerWith(&current)
		for i, n := range []nameserver{{ip: "127.0.0.1"}, {err: io.EOF}, {ip: "127.0.0.1"}, {ip: "::1"}, {ip: "127.0.0.1"}} {
			current.Store(&n)
			_, _ = d.Lookup(t.Context(), "pod")
			if got, want := d.IsGuess("pod:1", conn), i%2 == 1; got != want {
				t.Errorf("after %+v: %t, want %t", n, got, want)
			}
		}
		<-time.After(2 * answerAgeMax)
		if !d.IsGuess("pod:1", conn) || d.IsGuess("127.0.0.1:1", conn) {
			t.Error("an old answer must be a guess, and an IP address must not")
		}
	})
}
