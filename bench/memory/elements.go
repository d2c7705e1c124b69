package main

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/redoubt-db/redoubt/test/process"
)

// Targets, as multiples of the memory that Redis uses.
const (
	elementsGoal = 2.0
	streamGoal   = 1.5
)

// elements loads each collection, or the one that -shape names, into both servers and compares
// their memory: total resident memory, and the increase over an empty server. The total is what a
// machine must provide. The increase shows the cost of one element, and the ratio that large
// collections approach.
func elements(o options) error {
	base, err := os.MkdirTemp(o.dir, "redoubt-memory-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(base)
	ours, err := process.Resolve(o.server, base)
	if err != nil {
		return err
	}
	fmt.Printf("Resident, MiB: all, anonymous + of files. Above empty: bytes of each of %d, less what the server takes without a key.\n\n",
		o.keys)
	fmt.Println("| shape | redis-server | redoubt, compacted | ratio | above empty: redis | redoubt | ratio | to reach |")
	fmt.Println("|---|---|---|---|---|---|---|---|")
	for _, s := range shapes {
		if s.goal == 0 || o.shape.goal > 0 && s.name != o.shape.name {
			continue
		}
		this := o
		this.shape = s
		var got [2]sample
		for i, command := range []string{process.Redis, ours} {
			if got[i], err = measure(this, command, filepath.Join(base, fmt.Sprint(s.name, i)), i == 1); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
		}
		fmt.Println(tableRow(s, o.keys, got[0], got[1]))
	}
	return nil
}

// sample is the memory of one server before and after a load.
type sample struct{ empty, full footprint }

// bytesPerElement returns the average memory of one of n elements.
func (s sample) bytesPerElement(n int) float64 {
	return float64(s.full.total()-s.empty.total()) / float64(n)
}

// measure starts a server and loads it. If the server retains history, measure compacts it.
func measure(o options, command, dir string, hasHistory bool) (s sample, err error) {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return s, err
	}
	defer os.RemoveAll(dir)
	port, err := process.FreePort()
	if err != nil {
		return s, err
	}
	srv, err := process.Start(command, port, dir, startMax)
	if err != nil {
		return s, err
	}
	defer srv.Kill()
	time.Sleep(o.settleTime) // memory used during startup is also released with a delay
	if s.empty, err = footprintOf(srv.Pid); err != nil {
		return s, err
	}
	if _, err = o.shape.load(o, srv.Addr); err != nil {
		return s, fmt.Errorf("%w\n%s", err, srv.Tail())
	}
	if hasHistory {
		if _, err = compact(srv); err != nil {
			return s, err
		}
	}
	time.Sleep(o.settleTime)
	s.full, err = footprintOf(srv.Pid)
	return s, err
}

// tableRow formats one row of the table.
func tableRow(s shape, n int, redis, ours sample) string {
	cell := func(f footprint) string {
		return fmt.Sprintf("%d, %d + %d", mib(f.total()), mib(f.anonymous), mib(f.file))
	}
	return fmt.Sprintf("| %s | %s | %s | %.2f | %.1f | %.1f | %.2f | %.1f |", s.name, cell(redis.full), cell(ours.full),
		float64(ours.full.total())/float64(redis.full.total()), redis.bytesPerElement(n), ours.bytesPerElement(n),
		ours.bytesPerElement(n)/redis.bytesPerElement(n), s.goal)
}
