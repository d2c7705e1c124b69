package main

import (
	"fmt"
	"runtime"
	"sync/atomic"
	"time"
)

// This file compares the throughput of two servers. The speed of a virtual machine varies by more
// than most differences of interest. So the servers are under load alternately, in short slices,
// and each round yields the ratio of two adjacent slices.

const warmUp = time.Second

// A step is one exchange of a client with its server. It returns the number of requests.
type step func() int

// load is a server with its clients.
type load struct {
	servers group
	clients []step

	requests atomic.Int64
	rates    []float64     // requests per second, in each round
	cpu      time.Duration // per request
}

// runFor repeats the step of each client, at least once, and returns the requests per second.
func (l *load) runFor(d time.Duration) float64 {
	before, began := l.requests.Load(), time.Now()
	parallel(len(l.clients), func(i int) {
		for more := true; more; more = time.Since(began) < d {
			l.requests.Add(int64(l.clients[i]()))
		}
	})
	return float64(l.requests.Load()-before) / time.Since(began).Seconds()
}

// alternate measures the rates and the CPU time of the loads. The CPU time spans all rounds, so it
// includes the work that a server defers until after its slice.
func (b *bench) alternate(loads ...*load) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // the clients take one CPU at most
	for _, l := range loads {
		l.runFor(b.scaledTime(warmUp))
		l.requests.Store(0)
	}
	before := make([]time.Duration, len(loads))
	for i, l := range loads {
		l.servers.awaitIdle()
		before[i] = l.servers.cpu()
	}
	for round := range b.rounds {
		for i := range loads {
			l := loads[(round+i)%len(loads)]
			l.rates = append(l.rates, l.runFor(b.slice))
		}
	}
	for i, l := range loads {
		l.servers.awaitIdle()
		l.cpu = (l.servers.cpu() - before[i]) / time.Duration(l.requests.Load())
	}
}

func (b *bench) pairHeader(subject, baseline string) {
	b.header("Workload", subject+", per second", baseline+", per second", "Ratio",
		subject+", CPU per request", baseline+", CPU per request", "CPU ratio")
}

// pairRow measures two loads, prints the result, and stops the servers.
func (b *bench) pairRow(name string, subject, baseline *load) {
	defer b.cleanUp()
	b.alternate(subject, baseline)
	value, stdErr := ratio(subject.rates, baseline.rates)
	b.row(name, number(mean(subject.rates)), number(mean(baseline.rates)), fmt.Sprintf("%.2f ± %.2f", value, stdErr),
		duration(subject.cpu), duration(baseline.cpu), fmt.Sprintf("%.2f", float64(subject.cpu)/float64(baseline.cpu)))
}
