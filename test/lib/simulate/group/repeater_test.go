package group

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	// repeaterTimeout is longer than a member may be silent before it has to drop old writes.
	repeaterTimeout = 800 * time.Millisecond
	repeaterPause   = 300 * time.Millisecond // the longest between two rounds
)

// repeater is a client behind a balancer. It gives up on a member, repeats its write at another
// one, and then writes a newer value. The older value must never return.
type repeater struct {
	*clients
	random *rand.Rand
	conn   *wire.Conn
}

func (c *clients) repeatWrites(random *rand.Rand) {
	r := &repeater{clients: c, random: random}
	for version := 0; ; version += 2 {
		var epoch int
		var wakeup chan struct{}
		c.locked(func() { epoch, wakeup = c.epoch, c.wakeup })
		key := fmt.Sprint("register:", epoch)
		r.check(key, epoch, r.mustDo("GET", key), version-1)
		r.check(key, epoch, r.mustDo("SET", key, strconv.Itoa(version), "GET"), version-1)
		if r.mustDo("SET", key, strconv.Itoa(version+1)) == nil {
			return
		}
		select {
		case <-time.After(time.Duration(random.Int64N(int64(repeaterPause)))):
		case <-wakeup:
		}
	}
}

// check gets the reply of a command that has read the key. A cache may have evicted it.
func (r *repeater) check(key string, epoch int, reply *wire.Reply, acknowledged int) {
	if reply == nil || reply.Nil {
		return
	}
	version, _ := strconv.Atoi(reply.Text)
	r.locked(func() {
		if r.isChecking && r.epoch == epoch && version < acknowledged {
			r.o.run.Failf("a write whose client has given up undoes no newer one: %s is %d after %d", key, version, acknowledged)
		}
	})
}

// mustDo repeats a command until a member answers it. It returns nil when the clients stop.
func (r *repeater) mustDo(args ...string) *wire.Reply {
	for {
		var address string
		var isStopped bool
		r.locked(func() { address, isStopped = r.addresses[r.random.IntN(len(r.addresses))], r.isStopped })
		if isStopped {
			return nil
		}
		if r.conn == nil {
			r.conn, _ = r.o.connect(address) // it tries another member next
		}
		if r.conn == nil {
			r.o.world.Advance(repeaterPause)
			continue
		}
		r.conn.Deadline(time.Now().Add(repeaterTimeout))
		reply, err := r.conn.Do(args...)
		if err != nil || r.random.IntN(40) == 0 {
			r.conn.Close()
			r.conn = nil
		}
		if err == nil {
			return &reply
		}
		if reply.Err() != nil {
			r.o.world.Advance(repeaterPause)
		}
	}
}
