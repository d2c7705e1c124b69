package dial

import (
	"context"
	"fmt"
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
