package queue

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/seeding"
)

const (
	jobs      = 600
	workers   = 6
	kills     = 3
	silence   = 2 * time.Second
	drainMax  = 2 * time.Minute
	longest   = 1500 * time.Millisecond // delay of a job
	brokenJob = 50                      // one job in this many always fails
	shakyJob  = 7                       // one job in this many fails at first
)

// system is everything that runs: workers that crash and are replaced, and the goroutines that move
// jobs.
type system struct {
	*testing.T
	addr    string
	due     [jobs]time.Time
	tried   [jobs]atomic.Int32
	crashes atomic.Int32
	given   atomic.Int32 // jobs that were taken from silent workers
	early   atomic.Int32 // jobs that ran before they were due
	names   atomic.Int32
}

func (p *system) client() *redis.Client {
	// No retries: after an unknown outcome the client looks for the job.
	return redis.NewClient(&redis.Options{
		Addr: p.addr, MaxRetries: -1, DialTimeout: time.Second, ReadTimeout: 5 * time.Second, PoolSize: 4,
	})
}

func id(i int) string { return "job:" + strconv.Itoa(i) }

// persist repeats f until it succeeds, however many connections break.
func (p *system) persist(ctx context.Context, what string, f func() error) {
	for {
		err := f()
		if err == nil || ctx.Err() != nil {
			return
		}
		if errors.Is(err, context.DeadlineExceeded) {
			p.Errorf("%s: %v", what, err)
			return
		}
		wait(ctx, 20*time.Millisecond)
	}
}

// worker works until it crashes, without notice, and is replaced by another.
func (p *system) worker(ctx context.Context, rng *rand.Rand) {
	for ctx.Err() == nil {
		workerCtx, crash := context.WithCancel(ctx)
		c := p.client()
		crashAfter := 5 + rng.IntN(60)
		w := &Worker{Queue: &Queue{Client: c, HeartbeatTimeout: silence}, Name: strconv.Itoa(int(p.names.Add(1))),
			Backoff: 30 * time.Millisecond}
		w.Do = func(name, payload string) (string, error) {
			if crashAfter--; crashAfter == 0 { // while it has the job
				p.crashes.Add(1)
				crash()
				c.Close()
				return "", nil
			}
			return p.do(name, payload)
		}
		w.Run(workerCtx)
		crash()
		c.Close()
	}
}

func (p *system) do(name, payload string) (string, error) {
	var i int
	if _, err := fmt.Sscanf(payload, "payload %d", &i); err != nil || id(i) != name {
		p.Errorf("%s came with payload %q", name, payload)
		return "", nil
	}
	if time.Now().Before(p.due[i]) {
		p.early.Add(1)
	}
	n := p.tried[i].Add(1)
	if i%brokenJob == 0 || i%shakyJob == 0 && n == 1 {
		return "", errors.New("no luck")
	}
	return "result " + strconv.Itoa(i), nil
}

// move moves jobs that are due, and those of workers that have died.
func (p *system) move(ctx context.Context) {
	c := p.client()
	defer c.Close()
	q := &Queue{Client: c, HeartbeatTimeout: silence}
	for ctx.Err() == nil {
		q.MoveDue(ctx)
		n, _ := q.Reap(ctx)
		p.given.Add(int32(n))
		wait(ctx, 10*time.Millisecond)
	}
}

// TestQueue puts jobs while workers crash and the server is killed. At the end it checks each job.
func TestQueue(t *testing.T) {
	s := process.MustServe(t, os.Getenv("REDOUBT_SERVER"))
	seed := seeding.Or(rand.Uint64())
	t.Logf("seed %d", seed)
	p := &system{T: t, addr: s.Addr}
	ctx, stop := context.WithTimeout(t.Context(), drainMax)
	defer stop()
	var running sync.WaitGroup
	for i := range workers {
		running.Go(func() { p.worker(ctx, rand.New(rand.NewPCG(seed, uint64(i)))) })
	}
	for range 2 { // two, so that they contend
		running.Go(func() { p.move(ctx) })
	}
	rng := rand.New(rand.NewPCG(seed, 1<<32))
	c := p.client()
	defer c.Close()
	q := &Queue{Client: c}
	for i := range jobs {
		if i%3 == 0 {
			p.due[i] = time.Now().Add(time.Duration(rng.Int64N(int64(longest)))).Truncate(time.Millisecond)
		}
		if i > 0 && i%(jobs/(kills+1)) == 0 {
			s = s.MustRestart(t)
		}
		p.persist(ctx, "Put", func() error { return q.Put(ctx, id(i), fmt.Sprintf("payload %d", i), p.due[i]) })
	}
	p.persist(ctx, "waiting for the last job", func() error {
		left, err := c.HLen(ctx, payloads).Result()
		if err == nil && left > 0 {
			err = fmt.Errorf("%d jobs are left", left)
		}
		return err
	})
	if ctx.Err() != nil {
		left, _ := c.HKeys(t.Context(), payloads).Result()
		t.Errorf("jobs that were never done: %q", left)
	}
	stop()
	running.Wait()
	p.check(t.Context(), c)
	t.Logf("%d jobs, %d crashes of workers, %d jobs given back, %d kills of the server", jobs, p.crashes.Load(), p.given.Load(), kills)
	if p.crashes.Load() == 0 || p.given.Load() == 0 {
		t.Error("no worker crashed with a job in its hands")
	}
}

// check checks the promise for every job.
func (p *system) check(ctx context.Context, c *redis.Client) {
	if n := p.early.Load(); n > 0 {
		p.Errorf("%d jobs ran before they were due", n)
	}
	times, err := c.HGetAll(ctx, done).Result()
	if err != nil {
		p.Fatal(err)
	}
	results := c.HGetAll(ctx, done+":results").Val()
	given, err := c.LRange(ctx, dead, 0, -1).Result()
	if err != nil {
		p.Fatal(err)
	}
	up := map[string]int{}
	for _, name := range given {
		up[name]++
	}
	for i := range jobs {
		want, wantDead, wantResult := "1", 0, "result "+strconv.Itoa(i)
		if i%brokenJob == 0 {
			want, wantDead, wantResult = "", 1, ""
		}
		if times[id(i)] != want || up[id(i)] != wantDead || results[id(i)] != wantResult {
			p.Errorf("%s was done %q times with %q and given up %d times, want %q, %q and %d",
				id(i), times[id(i)], results[id(i)], up[id(i)], want, wantResult, wantDead)
		}
	}
	// Nothing is left over: neither ready nor delayed jobs, nor any in the list of a worker.
	keys, err := c.Keys(ctx, "queue:*").Result()
	if err != nil {
		p.Fatal(err)
	}
	for _, key := range keys {
		if key != done && key != done+":results" && key != dead && key != alive {
			p.Errorf("%s is left, a %s", key, c.Type(ctx, key).Val())
		}
	}
}
