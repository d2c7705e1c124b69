package main

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const writers = 50

// writes measures HSET of whole documents with and without an index. The CPU time includes that of
// the index.
func (b *bench) writes() {
	for _, kind := range []struct {
		name, schema string
		write        func(int) []string
	}{{"a text, a tag and a number", plainSchema, b.plainHash}, {"these and a vector", vectorSchema, b.vectorHash}} {
		commands := make([][]string, b.documents)
		for i := range commands {
			commands[i] = kind.write(i)
		}
		var rate, cpu [2]float64
		for i := range rate {
			s := b.startOurs()
			s.fill(b.documents, func(i int) []string { return commands[i] })
			if i == 1 {
				s.createIndex("SCHEMA " + kind.schema)
			}
			before := s.settle()
			s.profile("writes", func() { rate[i] = s.overwrite(commands) })
			cpu[i] = (s.settle() - before) / float64(b.documents)
			b.stopServers()
		}
		format := func(i int) string { return fmt.Sprintf("%.0f/s, %.0f us", rate[i], cpu[i]*1e6) }
		printRow("HSET of "+kind.name, format(1), format(0)+" without an index")
	}
}

// overwrite gives each document the values of another one, and returns the writes per second.
func (s *server) overwrite(commands [][]string) float64 {
	var group sync.WaitGroup
	var next atomic.Int64
	began, errs := time.Now(), make([]error, writers)
	for w := range writers {
		c := s.dial()
		group.Go(func() {
			defer c.Close()
			for i := int(next.Add(1)); i <= len(commands) && errs[w] == nil; i = int(next.Add(1)) {
				_, errs[w] = c.Do(append([]string{"HSET", key(i * 7919 % len(commands))}, commands[i-1][2:]...)...)
			}
		})
	}
	group.Wait()
	must(errors.Join(errs...))
	return float64(len(commands)) / time.Since(began).Seconds()
}

// waits measures how long another client waits for a SET during the longest operations.
func (b *bench) waits() {
	s := b.startOurs()
	s.fill(b.documents, b.vectorHash)
	inMulti := func(commands ...[]string) {
		s.do("MULTI")
		for _, args := range commands {
			s.do(args...)
		}
		s.do("EXEC")
	}
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"nothing", func() { time.Sleep(time.Second) }},
		{"building an index", func() { s.createIndex("PREFIX 1 d: SCHEMA " + vectorSchema) }},
		{"FULLSCAN", func() { s.do(fullScan(wordQuery("returns"))(0)...) }},
		{"FT.AGGREGATE of all", func() { s.doLine("FT.AGGREGATE i * GROUPBY 1 @tag REDUCE AVG 1 @n") }},
		{"KNN in MULTI", func() { inMulti(nearestQuery(0), nearestQuery(1)) }},
		{"HSET and KNN in MULTI", func() { inMulti(b.vectorHash(0), nearestQuery(0)) }},
		{"FT.DROPINDEX DD", func() { s.doLine("FT.DROPINDEX i DD") }},
	} {
		s.settle()
		printRow("longest wait of a SET during "+step.name, millis(s.longestWait(step.run).Seconds()), "")
	}
}

func (s *server) longestWait(work func()) (longest time.Duration) {
	c, done := s.dial(), make(chan error, 1)
	defer c.Close()
	var stop atomic.Bool
	go func() {
		var err error
		for ; err == nil && !stop.Load(); time.Sleep(time.Millisecond) {
			began := time.Now()
			_, err = c.Do("SET", "other", "x")
			longest = max(longest, time.Since(began))
		}
		done <- err
	}()
	work()
	stop.Store(true)
	must(<-done)
	return longest
}
