package dial

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// A lookup takes five seconds if the first nameserver is silent, which is longer than a member
// waits for a connection. Nameservers also tend to fail together with members. So a lookup outlasts
// the attempt that began it, and attempts use the last known addresses meanwhile.

const (
	lookupMax = time.Minute // enough for a silent nameserver and several search domains
	// freshWaitMax is how long after the start of a lookup its result is preferred to the last one.
	freshWaitMax = 100 * time.Millisecond
	callerAgeMax = 3 * time.Second  // members call each other every second
	answerAgeMax = 30 * time.Second // after which the result of a lookup is only a guess
	hostsMax     = 4096             // whose addresses are remembered; far more than a cluster has nodes
)

// Dialer remembers the addresses of hosts. The zero value is ready, and any goroutine may use it.
type Dialer struct {
	Network  Network
	lookupIP func(ctx context.Context, host string) ([]netip.Addr, error) // nil: the system's resolver

	mu    sync.Mutex
	hosts map[string]*hostRecord
}

// hostRecord is guarded by Dialer.mu.
type hostRecord struct {
	ips    []netip.Addr // of the last lookup that succeeded; never changed in place
	err    error        // of the last lookup
	usedAt time.Time

	resolvedAt time.Time // when ips was set

	caller   netip.Addr // see NoteCaller
	calledAt time.Time

	lookupStartedAt time.Time
	lookupDone      chan struct{} // nil unless a lookup runs
}

// Lookup returns the addresses of a host, or the last known ones if the lookup fails or is slow.
// The caller must not change them.
func (d *Dialer) Lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	d.mu.Lock()
	h := d.record(host)
	if h.lookupDone == nil {
		h.lookupStartedAt, h.lookupDone = time.Now(), make(chan struct{})
		go d.refresh(host, h, h.ips)
	}
	done := h.lookupDone
	var overdue <-chan time.Time
	if h.ips != nil {
		wait := freshWaitMax - time.Since(h.lookupStartedAt)
		if deadline, ok := ctx.Deadline(); ok {
			wait = min(wait, time.Until(deadline)/2)
		}
		overdue = time.After(wait)
	}
	d.mu.Unlock()
	select {
	case <-done:
	case <-overdue:
	case <-ctx.Done():
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case h.ips != nil:
		return h.ips, nil
	case h.err != nil:
		return nil, h.err
	}
	return nil, &net.DNSError{Name: host, Err: "no answer yet", IsTimeout: true}
}

// NoteCaller records that the server at a name and port has just called from an IP address. For
// some seconds, TCP tries that address after those of the nameserver, whose cache may still have
// the address of a replaced pod. Other ports of that name may lead to other machines.
func (d *Dialer) NoteCaller(hostPort string, ip netip.Addr) {
	d.mu.Lock()
	defer d.mu.Unlock()
	h := d.record(hostPort)
	h.caller, h.calledAt = ip, time.Now()
}

func (d *Dialer) withCaller(hostPort string, ips []netip.Addr) []netip.Addr {
	d.mu.Lock()
	defer d.mu.Unlock()
	h := d.hosts[hostPort]
	if h == nil || time.Since(h.calledAt) > callerAgeMax ||
		slices.ContainsFunc(ips, func(ip netip.Addr) bool { return ip.Unmap() == h.caller }) {
		return ips
	}
	return append(slices.Clone(ips), h.caller)
}

// IsGuess reports whether a connection from TCP goes to an IP address that the nameserver has not
// confirmed lately: a caller's address, or a remembered one. A stranger may listen there.
func (d *Dialer) IsGuess(hostPort string, conn net.Conn) bool {
	host, _, _ := net.SplitHostPort(hostPort)
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return false
	}
	remote, _ := netip.ParseAddrPort(conn.RemoteAddr().String())
	d.mu.Lock()
	defer d.mu.Unlock()
	h := d.record(host)
	isListed := slices.ContainsFunc(h.ips, func(ip netip.Addr) bool { return ip.Unmap() == remote.Addr() })
	return !isListed || h.err != nil || time.Since(h.resolvedAt) > answerAgeMax
}

// record returns the record of a host. A new one may displace the least recently used.
func (d *Dialer) record(host string) *hostRecord {
	if d.hosts == nil {
		d.hosts = map[string]*hostRecord{}
	}
	if d.hosts[host] == nil {
		if len(d.hosts) == hostsMax {
			oldest := ""
			for name, h := range d.hosts {
				if oldest == "" || h.usedAt.Before(d.hosts[oldest].usedAt) {
					oldest = name
				}
			}
			delete(d.hosts, oldest)
		}
		d.hosts[host] = &hostRecord{}
	}
	d.hosts[host].usedAt = time.Now()
	return d.hosts[host]
}

func (d *Dialer) refresh(host string, h *hostRecord, known []netip.Addr) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupMax)
	defer cancel()
	lookupIP := d.lookupIP
	if lookupIP == nil {
		lookupIP = lookupWithZones
	}
	ips, err := lookupIP(ctx, host)
	if isNotFound(err) && len(known) > 0 && d.lookupIP == nil {
		ips, err = lookupStrictly(ctx, host, known[0])
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if h.err = err; err == nil {
		h.ips, h.resolvedAt = ips, time.Now()
	}
	close(h.lookupDone)
	h.lookupDone = nil
}

// lookupWithZones keeps the interface of a link-local address, which LookupNetIP drops.
func lookupWithZones(ctx context.Context, host string) (ips []netip.Addr, err error) {
	found, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	for _, a := range found {
		ip, _ := netip.AddrFromSlice(a.IP) // the resolver returns valid addresses
		ips = append(ips, ip.WithZone(a.Zone))
	}
	return ips, err
}

// lookupStrictly repeats a lookup that has found nothing, for the family of a known address. Go
// reports the last answer for the bare name, even if the query that matters has failed: that for a
// search domain, or for the other family. Only this lookup can show that the name is gone.
func lookupStrictly(ctx context.Context, host string, known netip.Addr) ([]netip.Addr, error) {
	network := "ip6"
	if known.Unmap().Is4() {
		network = "ip4"
	}
	strict := net.Resolver{StrictErrors: true, PreferGo: net.DefaultResolver.PreferGo, Dial: net.DefaultResolver.Dial}
	return strict.LookupNetIP(ctx, network, host)
}

func isNotFound(err error) bool {
	var dnsErr *net.DNSError
	return errors.As(err, &dnsErr) && dnsErr.IsNotFound
}

// forgetIfDeleted is called when no address of a host accepts a connection. If its name is gone
// too, so is the machine, and its addresses may soon belong to a stranger.
func (d *Dialer) forgetIfDeleted(host string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if h := d.hosts[host]; h != nil && isNotFound(h.err) {
		h.ips = nil
	}
}
