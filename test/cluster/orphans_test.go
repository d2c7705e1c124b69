package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// lockTimeout is how long a database stays locked without a sign of its job.
const lockTimeout = 5 * time.Second

// A script that uses KEYS locks its database, in which time is then frozen.
func TestExpiryAfterKilledScript(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		r := form(t, size)
		reader, victim := r.Nodes[0], r.Nodes[size-1]
		number := func(args ...string) int64 {
			reply, err := reader.Do(args...)
			r.must(err)
			return reply.Int
		}
		r.expect(reader, "OK", "SET", "key", "1", "EX", "1000")
		talk.Dial(t, victim.Addr()).Send("EVAL", "redis.call('KEYS', 'none*') while true do end", "0")
		isFrozen := func() bool { // by more than the two requests take
			left := number("PTTL", "key")
			now, err := reader.Do("TIME")
			r.must(err)
			var second, micros int64
			fmt.Sscan(now.Elems[0].Text+" "+now.Elems[1].Text, &second, &micros)
			return second*1000+micros/1000+left-number("PEXPIRETIME", "key") > 500
		}
		process.Await(t, "time is frozen", isFrozen)
		victim.Kill()
		killedAt := time.Now()
		if size == 1 {
			r.must(victim.Start())
		}
		began := time.Now()
		process.Await(t, "time continues", func() bool { return !isFrozen() })
		if time.Since(began) > need.Latency(lockTimeout*3/4) && time.Since(killedAt) < 2*lockTimeout { // a slower machine proves nothing
			t.Errorf("with %d members, time continued only after %s", size, time.Since(killedAt))
		}
		r.Close()
	}
}
