package simnet

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const (
	localIP        = "192.0.2.1" // of the only machine of Run; it is reserved for documentation
	localLatency   = 200 * time.Microsecond
	firstLocalPort = 20000
	// exitTime lets the goroutines exit that outlive their server until a timer fires.
	exitTime = 5 * time.Minute
)

// processes has the *Process of each test that runs in a bubble. Helpers get only a testing.TB, so
// they look it up here, and the same helper serves tests on both clocks.
var processes sync.Map

// Run runs a test in a bubble, as the only process of a network. Helpers such as wire.MustDial and
// process.MustPort then use that network. The test cannot have subtests, so call Run inside them.
func Run(t *testing.T, test func(*testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p := New(localLatency).NewProcess(localIP)
		t.Cleanup(func() {
			p.Kill()
			time.Sleep(exitTime)
		})
		p.Assign(t)
		test(t)
	})
}

// Assign makes p the result of [Of] until the end of a test.
func (p *Process) Assign(t testing.TB) {
	processes.Store(t, p)
	t.Cleanup(func() { processes.Delete(t) })
}

// Of returns the process of a test, or nil if the test uses the real network.
func Of(t testing.TB) *Process {
	p, _ := processes.Load(t)
	process, _ := p.(*Process)
	return process
}

// Dial connects over the network of a test, which may be the real one.
func Dial(t testing.TB, address string, timeout time.Duration) (net.Conn, error) {
	p := Of(t)
	if p == nil {
		return net.DialTimeout("tcp", address, timeout)
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return p.Dial(ctx, address)
}

// NewPort returns a port that no other call on this network returns.
func (p *Process) NewPort() int { return firstLocalPort + int(p.network.portCount.Add(1)) }
