// Memory loads millions of keys or elements into a server and prints what they cost: load time,
// resident memory and disk space per element, and restart time. shapes.go lists the kinds of data.
//
//	make bench-memory
//	go run ./bench/memory -keys 10000000 -server redoubt -ttl 24h
//	go run ./bench/memory -shape zset -server redis
//	go run ./bench/memory -elements
//	go run ./bench/memory -elements -shape list
//
// redoubt retains history, which is compacted after the load. Memory is printed before and after.
//
// The table shows the server's CPU time next to wall-clock time, since CPU time is reliable on a
// busy machine.
//
// redis-server restarts from an RDB file (SAVE), which is its fastest way. redoubt restarts from
// its directory, once after kill -9 and once after a clean shutdown.
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/bench/load"
	"github.com/redoubt-db/redoubt/test/process"
	"github.com/redoubt-db/redoubt/test/wire"
)

const (
	startMax = 10 * time.Minute
	stopMax  = 2 * time.Minute
	saveMax  = 10 * time.Minute

	// redisFromRDB starts redis-server from its RDB file.
	redisFromRDB = "redis-server --port {port} --dir {dir} --appendonly no --save ''"
)

type options struct {
	shape      shape
	keys       int
	valueBytes int
	ttl        time.Duration
	server     string
	dir        string
	pipeline   int
	settleTime time.Duration // pause before memory is measured
}

func main() {
	var o options
	name := flag.String("shape", "keys", "what to load: "+strings.Join(shapeNames(), ", "))
	flag.IntVar(&o.keys, "keys", 1_000_000, "how many keys or, of one collection, elements")
	flag.IntVar(&o.valueBytes, "value", 64, "bytes of every value of a key")
	flag.DurationVar(&o.ttl, "ttl", 0, "of every key; 0 is none; of -shape keys only")
	flag.StringVar(&o.server, "server", "redoubt", "redoubt (built here), redis, or a command line with {port} and {dir}")
	flag.StringVar(&o.dir, "dir", "", "a folder on the disk to measure; empty is the system's for temporary files")
	flag.IntVar(&o.pipeline, "pipeline", 256, "requests in flight per connection")
	flag.DurationVar(&o.settleTime, "rest", 30*time.Second,
		"how long a server is left alone before its memory is looked at: both give back late what a load has freed")
	table := flag.Bool("elements", false, "both servers, all collections that have a ratio to reach or the one of -shape, as a table")
	flag.Parse()
	var err error
	if o.shape, err = shapeOf(*name); err == nil {
		if *table {
			err = elements(o)
		} else {
			err = run(o)
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "memory:", err)
		os.Exit(1)
	}
}

func run(o options) error {
	base, err := os.MkdirTemp(o.dir, "redoubt-memory-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(base)
	command, err := process.Resolve(o.server, base)
	if err != nil {
		return err
	}
	dir := filepath.Join(base, "data")
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	port, err := process.FreePort()
	if err != nil {
		return err
	}
	srv, err := process.Start(command, port, dir, startMax)
	if err != nil {
		return err
	}
	time.Sleep(o.settleTime)
	empty, _ := footprintOf(srv.Pid)
	took, err := o.shape.load(o, srv.Addr)
	if err != nil {
		srv.Kill()
		return fmt.Errorf("%w\n%s", err, srv.Tail())
	}
	fmt.Printf("%s: %d %s\n", o.server, o.keys, o.shape.describe(o))
	fmt.Printf("  load          %8.1f s   %.0f a second, %.1f s of processor\n",
		took.Seconds(), float64(o.keys)/took.Seconds(), load.CPUSeconds(srv.Pid))
	report(o, "after load", srv, empty, dir)
	if strings.HasPrefix(command, "redis-server") {
		return restartRedis(o, srv, port, dir)
	}
	printBreakdown(srv)
	if took, err = compact(srv); err != nil {
		return err
	}
	fmt.Printf("  compaction    %8.1f s\n", took.Seconds())
	report(o, "history compacted", srv, empty, dir)
	printBreakdown(srv)
	return restartTwice(o, srv, command, port, dir)
}

// restartRedis saves, starts from the RDB file and checks the number of keys.
func restartRedis(o options, srv *process.Server, port int, dir string) error {
	c, err := wire.Dial(srv.Addr, saveMax)
	if err != nil {
		return err
	}
	began := time.Now()
	if _, err = c.Do("SAVE"); err != nil {
		return err
	}
	c.Close()
	fmt.Printf("  SAVE          %8.1f s\n", time.Since(began).Seconds())
	srv.Kill()
	return restart(o, "start from RDB", redisFromRDB, port, dir)
}

// restartTwice restarts the server after a kill, and again after a clean shutdown.
func restartTwice(o options, srv *process.Server, command string, port int, dir string) error {
	srv.Kill()
	if err := restart(o, "start, killed", command, port, dir); err != nil {
		return err
	}
	return restart(o, "start, stopped", command, port, dir)
}

// restart starts the server, measures it and stops it cleanly.
func restart(o options, what, command string, port int, dir string) error {
	began := time.Now()
	srv, err := process.Start(command, port, dir, startMax)
	if err != nil {
		return err
	}
	defer srv.Kill()
	fmt.Printf("  %-14s%8.1f s   %.1f s of processor\n", what, time.Since(began).Seconds(), load.CPUSeconds(srv.Pid))
	report(o, "", srv, footprint{}, dir)
	c, err := wire.Dial(srv.Addr, saveMax)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := o.shape.check(o, c); err != nil {
		return err
	}
	return srv.Stop(stopMax)
}

// report prints memory and disk. It adds the memory of an empty process, since that is most of the
// total for few elements.
func report(o options, when string, srv *process.Server, empty footprint, dir string) {
	time.Sleep(o.settleTime)
	now, err := footprintOf(srv.Pid)
	if err != nil {
		return
	}
	disk := load.DiskUsage(dir)
	per := func(n int64) string { return strconv.FormatFloat(float64(n)/float64(o.keys), 'f', 1, 64) }
	fmt.Printf("  resident      %s, %s bytes each", now, per(now.total()))
	if when != "" {
		fmt.Printf(" (%s; peak %d MiB)\n  above empty   %s bytes each; empty it was %s",
			when, srv.PeakRSS()>>20, per(now.total()-empty.total()), empty)
	}
	fmt.Printf("\n  disk          %d MiB, %s bytes each\n", disk>>20, per(disk))
}
