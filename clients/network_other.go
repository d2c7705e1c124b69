//go:build !linux

package clients

// serve serves every connection with goroutines of its own, as TLS connections are served
// everywhere. There is no event loop for this system.
func (n *clientListeners) serve(loops []*loop) error {
	for _, l := range loops {
		l.startGoroutine(n.stopped)
	}
	for i, ln := range n.plainListeners {
		go n.accept(loops[i%len(loops)], ln, kindOf(ln))
	}
	return nil
}
