package main

import (
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/bench/load"
	"github.com/redoubt-db/redoubt/test/wire"
)

// goroutines runs a goroutine for each client. It works on every system.
func (g generator) goroutines() (result, error) {
	if g.connections() < g.job.clients {
		return result{}, errors.New("goroutines share no connection")
	}
	workers := make([]*worker, g.job.clients)
	for i := range workers {
		c, err := wire.Dial(g.job.addr, replyMax)
		if err != nil {
			return result{}, err
		}
		defer c.Close()
		workers[i] = &worker{g: g, conn: c, random: rand.New(rand.NewPCG(uint64(i), 1))}
	}
	cpu, start := ownCPUSeconds(), time.Now()
	var group sync.WaitGroup
	for _, w := range workers {
		w.end = start.Add(g.job.seconds)
		w.conn.Deadline(w.end.Add(g.drainTimeout))
		group.Go(w.run)
	}
	group.Wait()
	r := result{Seconds: time.Since(start).Seconds(), Clients: ownCPUSeconds() - cpu}
	var took load.Latencies
	var errs []error
	for _, w := range workers {
		took = append(took, w.latencies...)
		r.Failed += w.failed
		if w.lastErrReply != nil {
			r.Why = w.lastErrReply.Error()
		}
		errs = append(errs, w.err)
	}
	r.Requests = len(took)
	r.P50, r.P99 = millis(took.At(0.5)), millis(took.At(0.99))
	return r, errors.Join(errs...)
}

// worker is one client.
type worker struct {
	g            generator
	conn         *wire.Conn
	random       *rand.Rand
	end          time.Time
	latencies    load.Latencies
	failed       int
	lastErrReply error // an error reply
	err          error // the connection's error
}

func (w *worker) run() {
	for start := time.Now(); start.Before(w.end); {
		refused, err := w.request()
		if err != nil {
			w.err = err
			return
		}
		now := time.Now()
		if refused != nil {
			w.failed, w.lastErrReply = w.failed+1, refused
		} else {
			w.latencies = append(w.latencies, now.Sub(start))
		}
		start = now
	}
}

// request sends one request and reads its reply.
func (w *worker) request() (refused, err error) {
	key := keyName(w.random.IntN(w.g.job.keys))
	if w.g.job.write {
		w.conn.Append("SET", key, w.g.values[w.random.IntN(valueVariants)])
	} else {
		w.conn.Append("GET", key)
	}
	if w.g.wait {
		w.conn.Append("WAIT", "1", waitMillis)
	}
	if err := w.conn.Flush(); err != nil {
		return nil, err
	}
	for i := range w.g.repliesPerRequest() {
		r, err := w.conn.Read()
		if err != nil {
			return nil, err
		}
		if wrong := checkReply(i, r.Err(), r.Nil, r.Int); wrong != nil {
			refused = wrong
		}
	}
	return refused, nil
}
