package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/redoubt-db/redoubt/bench/load"
)

const (
	valueVariants = 64 // number of distinct values, generated before the measurement starts
	replyMax      = 30 * time.Second

	waitMillis = "10000" // for one replica
)

// The kinds of generator, by their names in the flag -generator.
const (
	byRing       = "ring"       // one thread for all clients, which reads and sends for many of them with one system call
	byThread     = "thread"     // one thread for all clients, with a system call for each read and write
	byGoroutines = "goroutines" // a goroutine each
)

// result holds the counts of a generator. etcdload prints one as JSON.
type result struct {
	Requests int     // answered in time
	Failed   int     // answered with an error
	Why      string  // the last error
	Seconds  float64 // duration of the run
	P50      float64 // in milliseconds
	P99      float64
	Clients  float64 // CPU seconds used by the generator
	Nodes    float64 // CPU seconds used by the three servers
}

func (r result) perSecond() float64 { return float64(r.Requests) / r.Seconds }

// generator is a set of RESP clients, each with one request in flight, on their own connections or
// on shared ones. The job selects the kind. Clients and servers share the CPUs, so the cheapest
// generator is best, and the ring is the cheapest.
type generator struct {
	job          job
	wait         bool          // for one replica, after every write
	drainTimeout time.Duration // how long to wait for the requests in flight at the end; 0 means replyMax
	values       []string
}

// run connects all clients, starts them at the same moment and returns the result.
func (g generator) run() (result, error) {
	for i := range valueVariants {
		g.values = append(g.values, load.Value(uint64(i), valueBytes))
	}
	if g.drainTimeout == 0 {
		g.drainTimeout = replyMax
	}
	if g.job.generator == byGoroutines {
		return g.goroutines()
	}
	return g.thread()
}

// repliesPerRequest returns the number of replies to a request.
func (g generator) repliesPerRequest() int {
	if g.wait {
		return 2
	}
	return 1
}

// connections returns the number of connections that the job asks for, or one per client. WAIT
// blocks all later commands on its connection, so it needs one per client.
func (g generator) connections() int {
	if g.job.conns == 0 || g.wait {
		return g.job.clients
	}
	return min(g.job.conns, g.job.clients)
}

// checkReply checks the i-th reply of a request.
func checkReply(i int, refused error, missing bool, number int64) error {
	switch {
	case refused != nil:
		return refused
	case missing:
		return errors.New("a key that was written is not there")
	case i == 1 && number < 1:
		return errors.New("WAIT: no replica in time")
	}
	return nil
}

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

func keyName(key int) string { return fmt.Sprintf("k%0*d", keyBytes-1, key) }

// fill writes every key once.
func fill(addr string, keys int) error {
	o := load.Options{Addr: addr, Connections: 4, Pipeline: 64}
	_, err := load.Each(o, keys, func(dst []string, i int) []string {
		return append(dst, "SET", keyName(i), load.Value(uint64(i), valueBytes))
	})
	return err
}
