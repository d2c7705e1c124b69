//go:build !linux

package clients

// serve serves every connection with goroutines of its own, as TLS connections are served
// everywhere. There is no event loop for this system.
func (cl *clientListeners) serve(loops []*loop) error {
	for _, l := range loops {
		l.startGoroutine(cl.stopped)
	}
	for i, ln := range cl.plainListeners {
		go cl.accept(loops[i%len(loops)], ln, kindOf(ln))
	}
	return nil
}
