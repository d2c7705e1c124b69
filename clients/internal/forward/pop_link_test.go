package forward

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/links"
	"github.com/redoubt-db/redoubt/clients/internal/mux"
	"github.com/redoubt-db/redoubt/internal/slot"
)

// dialIdleMember connects to a member that answers heartbeats.
func dialIdleMember(string) (net.Conn, func(), error) {
	near, far := net.Pipe()
	go func() {
		link, buf := mux.Link{OnOutput: func() {}}, make([]byte, 100)
		for n, err := far.Read(buf); err == nil && link.Feed(buf[:n]) == nil; n, err = far.Read(buf) {
			link.Flush(func(b []byte) { far.Write(b) })
		}
	}()
	return near, func() { near.Close() }, nil
}

// A pop on the ordinary link would not outlast a pause of the new leader.
func TestPopWaitsForItsLinkToTheNewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shard = 2
		posted := make(chan func(), 100)
		post := func(f func()) { posted <- f }
		runFor := func(d time.Duration) {
			for end := time.After(d); ; {
				select {
				case f := <-posted:
					f()
				case <-end:
					return
				}
			}
		}
		var addresses []string
		o := links.Options{Addresses: func(uint64) []string { return addresses }, Dial: dialIdleMember,
			Timeout: func() time.Duration { return time.Minute }, Go: func(f func()) { go f() }, Post: post, ScheduleFlush: post}
		l := &Links{pool: links.New(o)}
		o.Addresses = l.healthyAddress
		l.popPool = links.New(o)
		for _, leader := range []string{"a", "b"} {
			addresses = []string{leader}
			if old := l.pool.Healthy(shard); old != nil {
				l.pool.Avoid(old)
			}
			l.pool.To(shard)
			runFor(time.Millisecond)
			if !l.connectForPops(&slot.Table{Self: 1}, shard) {
				t.Errorf("a pop does not wait for its link to %s", leader)
			}
			runFor(time.Millisecond)
			if link := l.popLink(shard); link == nil || link.Address() != leader {
				t.Errorf("pops have no link to %s", leader)
			}
		}
		addresses = nil // so the links are closed
		runFor(time.Minute)
	})
}
