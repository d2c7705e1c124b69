package goredis

import (
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-redis/redis_rate/v10"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"github.com/redoubt-db/redoubt/test/lib/need"
)

// TestLock: only one client holds a lock at a time, and no client releases another's lock.
func TestLock(t *testing.T) {
	c := redis.NewClient(&redis.Options{Addr: start(t).Addr})
	defer c.Close()
	locks := redsync.New(goredis.NewPool(c))
	var inside, acquisitions atomic.Int32
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for range 5 {
				m := locks.NewMutex("lock", redsync.WithTries(10000), redsync.WithRetryDelay(time.Millisecond),
					redsync.WithExpiry(time.Minute))
				if err := m.LockContext(t.Context()); err != nil {
					t.Error(err)
					return
				}
				if inside.Add(1) != 1 {
					t.Error("two have the lock")
				}
				if ok, err := m.ExtendContext(t.Context()); !ok || err != nil {
					t.Errorf("the lock was not extended: %v", err)
				}
				acquisitions.Add(1)
				inside.Add(-1)
				if ok, err := m.UnlockContext(t.Context()); !ok || err != nil {
					t.Errorf("the lock was not released: %v", err)
				}
			}
		})
	}
	all.Wait()
	if acquisitions.Load() != 40 {
		t.Errorf("%d turns, want 40", acquisitions.Load())
	}
	mine, other := locks.NewMutex("lock"), locks.NewMutex("lock", redsync.WithTries(1))
	if err := mine.Lock(); err != nil {
		t.Fatal(err)
	}
	if ok, err := other.Unlock(); ok || err == nil {
		t.Error("a lock was released by another than its owner")
	}
	var taken *redsync.ErrTaken
	if err := other.Lock(); !errors.As(err, &taken) {
		t.Errorf("a lock that is taken: %v", err)
	}
}

// TestRateLimiter: of many concurrent requests, exactly as many pass as the limit allows.
func TestRateLimiter(t *testing.T) {
	c := redis.NewClient(&redis.Options{Addr: start(t).Addr, PoolSize: 20})
	defer c.Close()
	limiter := redis_rate.NewLimiter(c)
	var allowed atomic.Int32
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() {
			for range 10 {
				r, err := limiter.Allow(t.Context(), "user", redis_rate.PerHour(25))
				if err != nil {
					t.Error(err)
					return
				}
				allowed.Add(int32(r.Allowed))
			}
		})
	}
	all.Wait()
	if allowed.Load() != 25 {
		t.Errorf("%d were let through, want 25", allowed.Load())
	}
}

// TestNPM runs a job queue and a rate limiter of node.js, whose scripts are longer than those
// above.
func TestNPM(t *testing.T) {
	runIn(t, ".", append(nodeProgram(t, "../npm", "queue.js"), strconv.Itoa(start(t).Port))...)
}

// TestCelery runs a job queue and locks of Python, as Debian has them.
func TestCelery(t *testing.T) {
	t.Parallel()
	runIn(t, ".", need.Python(t, "celery, redis"), "../python/jobs.py", strconv.Itoa(start(t).Port))
}
