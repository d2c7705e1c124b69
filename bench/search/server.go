package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/bench/load"
	"github.com/redoubt-db/redoubt/test/process"
	"github.com/redoubt-db/redoubt/test/wire"
)

const (
	patience       = 5 * time.Minute // for a server to start, or to build an index
	measuredCPUMin = 0.5             // seconds; /proc counts hundredths
	settleMax      = 15 * time.Second
	pipelineLength = 200
)

// server is a running server with one connection.
type server struct {
	*process.Server
	conn        *wire.Conn
	profilePort int
	profiles    string // the folder; empty for none
}

func (b *bench) start(command string, more ...string) *server {
	p, err := process.Serve(command+" --port {port} --dir {dir} --bind 127.0.0.1", b.dir, patience, more...)
	must(err)
	s := &server{Server: p}
	b.servers = append(b.servers, s)
	s.conn = s.dial()
	return s
}

func (b *bench) startOurs() *server {
	port, err := process.FreePort()
	must(err)
	s := b.start(b.binary, load.ProfileArgs(port)...)
	s.profilePort, s.profiles = port, b.profiles
	return s
}

func (b *bench) stopServers() {
	for _, s := range b.servers {
		s.Kill()
	}
	b.servers = nil
}

func (s *server) dial() *wire.Conn {
	c, err := wire.Dial(s.Addr, patience)
	must(err)
	return c
}

func (s *server) do(args ...string) wire.Reply {
	reply, err := s.conn.Do(args...)
	if err != nil {
		must(fmt.Errorf("%.80q: %w", args, err))
	}
	return reply
}

func (s *server) doLine(line string) wire.Reply { return s.do(strings.Fields(line)...) }

// fill sends n commands in pipelines.
func (s *server) fill(n int, command func(int) []string) {
	for start := 0; start < n; start += pipelineLength {
		end := min(start+pipelineLength, n)
		for i := start; i < end; i++ {
			s.conn.Append(command(i)...)
		}
		must(s.conn.Flush())
		for range end - start {
			reply, err := s.conn.Read()
			must(err)
			must(reply.Err())
		}
	}
}

func (s *server) cpuSeconds() float64 { return load.CPUSeconds(s.Pid) }

// settle waits until the server's background work has ended. It returns the CPU time so far.
func (s *server) settle() float64 {
	const interval, idleSeconds = 300 * time.Millisecond, 0.015
	for before, began := s.cpuSeconds(), time.Now(); ; {
		time.Sleep(interval)
		now := s.cpuSeconds()
		if now-before < idleSeconds || time.Since(began) > settleMax {
			return now
		}
		before = now
	}
}

// createIndex creates the index i, and waits until it is built. It returns the real time and the
// CPU time of that, in seconds.
func (s *server) createIndex(definition string) (elapsed, cpu float64) {
	before, began := s.cpuSeconds(), time.Now()
	s.doLine("FT.CREATE i " + definition)
	s.profile("build", func() {
		must(process.Until(patience, func() error {
			// FT.INFO would walk while the index is built.
			if time.Sleep(20 * time.Millisecond); !strings.Contains(s.do("INFO", "memory").Text, "search_indexes_building:0") {
				return fmt.Errorf("the index is not built")
			}
			return nil
		}))
		elapsed, cpu = time.Since(began).Seconds(), s.cpuSeconds()-before
	})
	return elapsed, cpu
}

// measure returns the CPU time of one request in seconds.
func (s *server) measure(name string, request func(int) []string) (seconds float64) {
	s.do(request(0)...)
	before := s.settle()
	s.profile(name, func() {
		n := 0
		for ; s.cpuSeconds()-before < measuredCPUMin; n++ {
			s.do(request(n)...)
		}
		seconds = (s.cpuSeconds() - before) / float64(n)
	})
	return seconds
}

func (s *server) profile(name string, work func()) {
	if s.profiles == "" {
		work()
		return
	}
	file := filepath.Join(s.profiles, strings.ReplaceAll(name, " ", "-")+".pprof")
	must(load.Profile(s.profilePort, 2*time.Second, file, func() error {
		work()
		return nil
	}))
}
