package main

import (
	"context"
	"errors"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// runEvents puts one key again and again. It measures the time from the start of a Put until the
// watches of all clients have its event.
func runEvents(o options, stores []store) (result, error) {
	length := time.Duration(o.seconds * float64(time.Second))
	ctx, cancel := context.WithTimeout(context.Background(), length+dialMax)
	defer cancel()
	var watches []clientv3.WatchChan
	for i := range o.clients {
		s, ok := stores[i%len(stores)].(own)
		if !ok {
			return result{}, errors.New("-test event needs -client own")
		}
		watches = append(watches, s.client.Watch(ctx, name(0)))
	}
	w, value, put := &worker{}, values(o.bytes)[0], make(chan error, 1)
	cpu, start := cpuSeconds(), time.Now()
	for time.Since(start) < length {
		sent := time.Now()
		go func() { put <- stores[0].put(name(0), value) }()
		for _, events := range watches {
			if r := <-events; len(r.Events) != 1 {
				return result{}, errors.Join(errors.New("a watch did not get the one event of a Put"), r.Err())
			}
		}
		took := time.Since(sent)
		w.record(<-put, took)
	}
	return sum([]*worker{w}, time.Since(start), cpuSeconds()-cpu, true)
}
