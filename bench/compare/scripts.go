package main

import (
	"crypto/sha1"
	"fmt"

	"github.com/redoubt-db/redoubt/bench/load"
	"github.com/redoubt-db/redoubt/test/wire"
)

// The scripts that most programs send: a counter, the release of a lock, and a rate limiter.
const (
	counterScript = `return redis.call('INCR', KEYS[1])`

	releaseScript = `if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end`

	limiterScript = `
local was, time = redis.call('HMGET', KEYS[1], 'left', 'at'), redis.call('TIME')
local now = time[1] + time[2] / 1000000
local left = math.min(ARGV[1], (was[1] or ARGV[1]) + (now - (was[2] or now)) * ARGV[2])
local allowed = left >= 1
if allowed then left = left - 1 end
redis.call('HSET', KEYS[1], 'left', left, 'at', now)
redis.call('EXPIRE', KEYS[1], 60)
return allowed`
)

const (
	scriptLocks = 300_000 // created before each run, so that most releases find a lock
	lockPrefix  = "bench:lock:"
)

// scriptTests returns the tests that call scripts with EVALSHA.
func scriptTests(goals map[int]float64) []test {
	call := func(name, text, key string, args ...string) test {
		return test{name: name, group: "scripts", goals: goals, setup: loadScript(text),
			command: append([]string{"EVALSHA", fmt.Sprintf("%x", sha1.Sum([]byte(text))), "1", key + "__rand_int__"}, args...)}
	}
	release := call("EVALSHA_RELEASE", releaseScript, lockPrefix, "token")
	release.randomRange, release.before = scriptLocks, acquireLocks
	return []test{call("EVALSHA_INCR", counterScript, "bench:counter:"), release, call("EVALSHA_BUCKET", limiterScript, "bench:bucket:",
		"100", "10")}
}

func loadScript(script string) func(string) error {
	return func(addr string) error {
		c, err := wire.Dial(addr, requestTimeout)
		if err != nil {
			return err
		}
		defer c.Close()
		r, err := c.Do("SCRIPT", "LOAD", script)
		if err != nil {
			return err
		}
		return r.Err()
	}
}

// acquireLocks creates all lock keys.
func acquireLocks(addr string, _ int) error {
	_, err := load.Each(load.Options{Addr: addr, Connections: 4, Pipeline: 256}, scriptLocks, func(dst []string, i int) []string {
		return append(dst, "SET", fmt.Sprintf("%s%012d", lockPrefix, i), "token")
	})
	return err
}
