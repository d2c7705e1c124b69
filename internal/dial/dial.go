// Package dial connects to a host name that may have several addresses.
//
// Go's dialer tries the addresses of one family in turn, and gives each at least two seconds. With
// a shorter timeout it never gets past a dead machine that drops packets. Here the attempts
// overlap, as in RFC 8305. Each runs in a goroutine, which exits soon after TCP returns.
// Each lookup of a name has a goroutine too, which exits within a minute: see resolver.go.
package dial

import (
	"cmp"
	"context"
	"net"
	"time"
)

// attemptDelayMax is how long an address may be silent before the next one is tried too.
const attemptDelayMax = 250 * time.Millisecond

// TCP returns a connection to the first address of a host that accepts one. If none does, it
// returns the error of the first attempt that failed.
//
// The addresses are tried in the resolver's order, with the first skip of them moved to the end. A
// caller that has had no use for the node that it reached passes a higher skip the next time.
func (d *Dialer) TCP(ctx context.Context, address string, skip int) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" || net.ParseIP(host) != nil {
		return d.connect(ctx, address)
	}
	ips, err := d.Lookup(ctx, host)
	if ips = d.withCaller(address, ips); len(ips) == 0 {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	addresses := make([]string, len(ips))
	for i := range ips {
		addresses[i] = net.JoinHostPort(ips[(i+skip)%len(ips)].Unmap().String(), port)
	}
	conn, err := first(ctx, addresses, d.connect)
	if err != nil {
		d.forgetIfDeleted(host)
	}
	return conn, err
}

// first starts all attempts within half of the time that ctx leaves.
func first(ctx context.Context, addresses []string, connect func(context.Context, string) (net.Conn, error)) (net.Conn, error) {
	delay := attemptDelayMax
	if deadline, ok := ctx.Deadline(); ok && len(addresses) > 1 {
		delay = min(delay, time.Until(deadline)/2/time.Duration(len(addresses)-1))
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	results, returned := make(chan result), make(chan struct{})
	defer close(returned)
	attempt := func(address string) {
		conn, err := connect(ctx, address)
		select {
		case results <- result{conn, err}:
		case <-returned:
			if err == nil {
				conn.Close()
			}
		}
	}
	var firstErr error
	for started, failed := 0, 0; failed < len(addresses); {
		var next <-chan time.Time
		if started < len(addresses) {
			go attempt(addresses[started])
			started, next = started+1, time.After(delay)
		}
		select {
		case <-next:
		case r := <-results:
			if r.err == nil {
				return r.conn, nil
			}
			firstErr, failed = cmp.Or(firstErr, r.err), failed+1
		}
	}
	return nil, firstErr
}
