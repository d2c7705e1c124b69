//go:build !linux

package clients

// serve serves every connection with goroutines of its own, as TLS connections are served
// everywhere. There is no event loop for this system.
func (lapReadCount *clientListeners) serve(loops []*loop) error {
	for _, l := range loops {
		l.startGoroutine(lapReadCount.ended)
	}
	for i, ln := range lapReadCount.plainListeners {
		go lapReadCount.accept(loops[i%len(loops)], ln, kindOf(ln))
	}
	return nil
}
