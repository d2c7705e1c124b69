// Package link is a TCP proxy on the loopback interface that delays traffic, as the network between
// two zones does. It needs no privileges.
//
// Listen starts one goroutine that accepts, and each connection has four. They exit when the proxy
// and the connection are closed.
package link

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	readBytes   = 256 << 10
	inFlightMax = 1024 // reads per direction that are waiting for their delay
)

// Proxy forwards connections to one address.
type Proxy struct {
	listener net.Listener
	target   string
	delay    atomic.Int64 // nanoseconds in each direction
	cut      sync.RWMutex // locked during Cut
}

// Listen starts a proxy for target on a free port. It adds no delay until SetRoundTrip is called.
func Listen(target string) (*Proxy, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	p := &Proxy{listener: listener, target: target}
	go p.accept()
	return p, nil
}

// Port returns the port on which the proxy listens.
func (p *Proxy) Port() int { return p.listener.Addr().(*net.TCPAddr).Port }

// SetRoundTrip delays each direction by half of d, on existing connections too.
func (p *Proxy) SetRoundTrip(d time.Duration) { p.delay.Store(int64(d / 2)) }

// Cut holds back all data until restore is called, as a partition does that TCP outlasts.
func (p *Proxy) Cut() (restore func()) {
	p.cut.Lock()
	return sync.OnceFunc(p.cut.Unlock)
}

func (p *Proxy) awaitRestored() {
	p.cut.RLock()
	defer p.cut.RUnlock()
}

// Close stops accepting connections. Existing ones last until either end closes.
func (p *Proxy) Close() { p.listener.Close() }

func (p *Proxy) accept() {
	for {
		near, err := p.listener.Accept()
		if err != nil {
			return
		}
		far, err := net.Dial("tcp", p.target)
		if err != nil {
			near.Close()
			continue
		}
		go p.forward(near, far)
		go p.forward(far, near)
	}
}

// forward copies src to dst. The delays of consecutive reads overlap, so throughput is unaffected.
func (p *Proxy) forward(dst, src net.Conn) {
	type packet struct {
		due   time.Time
		bytes []byte
	}
	defer dst.Close()
	timer, err := newPreciseTimer()
	if err != nil {
		return
	}
	defer timer.close()
	queue := make(chan packet, inFlightMax)
	go func() {
		defer close(queue)
		for buf := make([]byte, readBytes); ; {
			n, err := src.Read(buf)
			if err != nil {
				return
			}
			queue <- packet{time.Now().Add(time.Duration(p.delay.Load())), slices.Clone(buf[:n])}
		}
	}()
	for next := range queue {
		if err = timer.sleepUntil(next.due); err == nil {
			p.awaitRestored()
			_, err = dst.Write(next.bytes)
		}
		if err != nil {
			src.Close()
		}
	}
}
