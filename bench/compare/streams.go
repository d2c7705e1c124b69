package main

import (
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/bench/load"
	"github.com/redoubt-db/redoubt/test/wire"
)

const (
	streamEntries = 1000 // that XREAD reads from
	streamKey     = "bench:stream"
	streamGroup   = "workers"
)

// entry returns the i-th XADD: an entry with three small fields.
func entry(dst []string, key string, i int) []string {
	n := strconv.Itoa(i)
	return append(dst, "XADD", key, "*", "user", n, "page", "p"+n, "ms", strconv.Itoa(i%1000))
}

// streamTests returns the tests for event logs and work queues.
func streamTests(goals map[int]float64) []test {
	return []test{
		{name: "XADD", group: "streams", goals: goals, before: deleteKey(streamKey),
			command: entry(nil, streamKey, 123_456)},
		{name: "XREAD_100", group: "streams", goals: goals, calibrationRequests: hotCalibrationRequests, needs: []string{"XADD"},
			setup:   fillStream("bench:entries", streamEntries),
			command: []string{"XREAD", "COUNT", "100", "STREAMS", "bench:entries", "0"}},
		{name: "XREADGROUP_XACK", group: "streams", goals: goals, needs: []string{"XADD", "XACK"}, before: fillQueue, driver: workers},
	}
}

// fillStream returns a function that adds n entries to a stream.
func fillStream(key string, n int) func(string) error {
	return func(addr string) error {
		_, err := load.Each(load.Options{Addr: addr, Connections: 4, Pipeline: 256}, n, func(dst []string, i int) []string {
			return entry(dst, key, i)
		})
		return err
	}
}

// fillQueue creates a stream with one entry for every two requests, and a consumer group that has
// read none of them.
func fillQueue(addr string, requests int) error {
	if err := errors.Join(remove(addr, streamKey), fillStream(streamKey, requests/2)(addr)); err != nil {
		return err
	}
	c, err := wire.Dial(addr, requestTimeout)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Do("XGROUP", "CREATE", streamKey, streamGroup, "0")
	return err
}

// workers read entries one by one and acknowledge them. redis-benchmark cannot do that, because it
// ignores the content of replies. With pipelining, a worker reads one entry per pipeline slot.
func workers(addr string, clients, pipeline, requests int) (result, error) {
	var all sync.WaitGroup
	errs, took := make([]error, clients), make([]load.Latencies, clients)
	began := time.Now()
	for i := range clients {
		all.Go(func() {
			took[i], errs[i] = work(addr, "worker:"+strconv.Itoa(i), pipeline, requests/2/clients)
		})
	}
	all.Wait()
	spent := time.Since(began).Seconds()
	var list load.Latencies
	for _, l := range took {
		list = append(list, l...)
	}
	millis := func(q float64) float64 { return 1e3 * list.At(q).Seconds() }
	return result{perSecond: float64(len(list)*pipeline) / spent, p50: millis(0.5), p99: millis(0.99)}, errors.Join(errs...)
}

// work reads and acknowledges at least n entries, and returns the duration of each round trip.
func work(addr, name string, pipeline, n int) (took load.Latencies, err error) {
	c, err := wire.Dial(addr, requestTimeout)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	ids := make([]string, pipeline)
	exchange := func(command func(i int) []string, each func(i int, r wire.Reply) error) error {
		for i := range pipeline {
			c.Append(command(i)...)
		}
		began := time.Now()
		if err := c.Flush(); err != nil {
			return err
		}
		for i := range pipeline {
			r, err := c.Read()
			if err == nil {
				err = r.Err()
			}
			if err == nil {
				err = each(i, r)
			}
			if err != nil {
				return err
			}
		}
		took = append(took, time.Since(began))
		return nil
	}
	take := []string{"XREADGROUP", "GROUP", streamGroup, name, "COUNT", "1", "STREAMS", streamKey, ">"}
	for done := 0; done < n; done += pipeline {
		err := exchange(func(int) []string { return take }, func(i int, r wire.Reply) error {
			if r.Nil {
				ids[i] = "0-1" // other workers have read the last entries
				return nil
			}
			ids[i] = r.Elems[0].Elems[1].Elems[0].Elems[0].Text
			return nil
		})
		if err == nil {
			err = exchange(func(i int) []string { return []string{"XACK", streamKey, streamGroup, ids[i]} }, func(int, wire.Reply) error {
				return nil
			})
		}
		if err != nil {
			return took, err
		}
	}
	return took, nil
}
