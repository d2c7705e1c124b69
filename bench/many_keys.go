package main

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
)

const (
	sessionPrefix     = "session:" // ten digits follow
	sessionValueBytes = 100
	sessionPipeline   = 1000
	sessionRequests   = 300_000 // of each kind whose CPU time is measured
	sessionSettleTime = 18 * time.Second
)

// sessionCache is a server with many small keys.
type sessionCache struct {
	*bench
	node      *cluster.Node
	client    *client
	isRedoubt bool
	keyCount  int
	written   int
	results   [][2]string // titles and values
}

// manyKeys has a column for each number of keys and each server.
func (b *bench) manyKeys() {
	titles := []string{""}
	var columns [][][2]string
	for text := range strings.SplitSeq(b.keys, ",") {
		keys := b.scaled(must(strconv.Atoi(text)))
		titles = append(titles, "Redoubt, "+number(float64(keys)))
		columns = append(columns, b.measureSessions(redoubt, keys))
		if b.peer != "" {
			titles = append(titles, filepath.Base(b.peer))
			columns = append(columns, b.measureSessions(b.peer+" --save ''", keys))
		}
	}
	b.header(titles...)
	for i, first := range columns[0] {
		cells := make([]string, len(titles))
		cells[0] = first[0]
		for j, column := range columns {
			if i < len(column) {
				cells[j+1] = column[i][1]
			}
		}
		b.row(cells...)
	}
}

func (b *bench) measureSessions(command string, keys int) [][2]string {
	defer b.cleanUp()
	rig := b.newRig(command + " --maxmemory-policy allkeys-lru")
	rig.Timeout = waitMax
	s := &sessionCache{bench: b, node: must(rig.Add()), isRedoubt: command == redoubt, keyCount: keys}
	check(s.node.Start())
	s.client = b.dial(s.node.Addr())
	s.fill()
	limit := s.evict()
	s.restart(limit)
	s.report("CPU per `SET` that expires in 10 ms", s.cpuPer(s.scaled(sessionRequests), s.setNew("10")))
	if s.isRedoubt {
		s.deleteAll()
	}
	return s.results
}

func (s *sessionCache) report(title, value string) {
	s.results = append(s.results, [2]string{title, value})
}

func (s *sessionCache) server() group { return group{s.node.Srv} }

// sessionName returns distinct names that are not in order.
func sessionName(n int) string {
	return sessionPrefix + strconv.FormatUint(1e10+uint64(uint32(n)*2654435761), 10)[1:]
}

// cpuPer returns the CPU time for each of count requests.
func (s *sessionCache) cpuPer(count int, queue func()) string {
	return duration(s.server().cpuFor(func() {
		for range count {
			if queue(); s.client.pending == sessionPipeline {
				s.client.flush()
			}
		}
		s.client.flush()
	}) / time.Duration(count))
}

func (s *sessionCache) setNew(ttlMillis string) func() {
	return func() {
		s.client.queue("SET", sessionName(s.written), s.client.randomBytes(sessionValueBytes), "PX", ttlMillis)
		s.written++
	}
}

func (s *sessionCache) fill() {
	empty := s.server().residentBytes()
	cpu := s.cpuPer(s.keyCount, s.setNew("86400000"))
	time.Sleep(s.scaledTime(sessionSettleTime))
	s.report("Resident bytes per key", number(float64(s.server().residentBytes()-empty)/float64(s.keyCount)))
	s.report("CPU per `SET` of a new key", cpu)
	s.report("CPU per `GET`", s.cpuPer(s.scaled(sessionRequests), func() {
		s.client.queue("GET", sessionName(s.client.rng.IntN(s.keyCount)))
	}))
}

// evict makes the present size the limit, which it returns, and writes more keys.
func (s *sessionCache) evict() (limit int64) {
	limit = s.client.info("used_memory") - s.client.info("mem_not_counted_for_evict")
	s.client.do("CONFIG", "SET", "maxmemory", fmt.Sprint(limit))
	s.cpuPer(s.keyCount/20+1, s.setNew("86400000")) // until history has its usual size
	s.report("CPU per `SET` that evicts", s.cpuPer(s.scaled(sessionRequests), s.setNew("86400000")))
	s.report("`maxmemory`", megabytes(limit))
	s.report("Peak memory so far", megabytes(s.server().peakResidentBytes()))
	return limit
}

func (s *sessionCache) restart(limit int64) {
	if !s.isRedoubt {
		s.client.do("SAVE")
	}
	before := s.client.do("DBSIZE").Int
	check(s.node.Stop(waitMax))
	s.report("Restart", duration(timed(func() {
		check(s.node.Start("--maxmemory", fmt.Sprint(limit)))
		s.client = s.dial(s.node.Addr())
		s.client.do("GET", sessionName(0))
	})))
	s.report("Restart: CPU", duration(s.server().cpu()))
	s.server().awaitIdle()
	s.report("Restart: peak memory", megabytes(s.server().peakResidentBytes()))
	s.report("Restart: keys lost", number(float64(before-s.client.do("DBSIZE").Int)))
}

func (s *sessionCache) deleteAll() {
	keys, reads, cpu := s.client.do("DBSIZE").Int, s.client.info("data_disk_reads"), s.server().cpu()
	if deleted := s.client.do("DELPREFIX", sessionPrefix).Int; deleted != keys {
		check(fmt.Errorf("DELPREFIX has deleted %d of %d keys", deleted, keys))
	}
	s.report("`DELPREFIX` of all keys: CPU", duration(s.server().cpu()-cpu))
	s.report("`DELPREFIX`: values read", number(float64(s.client.info("data_disk_reads")-reads)))
	s.report("Peak memory since the restart", megabytes(s.server().peakResidentBytes()))
}
