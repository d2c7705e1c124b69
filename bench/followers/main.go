// Followers measures how much consumers of the change feed slow down concurrent writers. The same
// number of clients is connected all the time, and they alternate between being idle and consuming.
// The program prints the write rate with consumers divided by the rate with idle clients, averaged
// over all rounds. The clients share the CPUs with the server, so it also prints their CPU use.
//
//	go run ./bench/followers -followers 100
package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/bench/load"
	"github.com/redoubt-db/redoubt/test/process"
	"github.com/redoubt-db/redoubt/test/wire"
)

const (
	startMax = time.Minute
	settle   = 1500 * time.Millisecond // for the server to register or forget all consumers
	endless  = "1000000000"
)

type options struct {
	server, name, pipeline string
	consumers, rounds      int
	length                 time.Duration
}

func main() {
	var o options
	flag.StringVar(&o.server, "server", "redoubt", "redoubt, or a command line with {port} and {dir}")
	flag.StringVar(&o.name, "name", "__changes__", "what they follow")
	flag.StringVar(&o.pipeline, "pipeline", "1", "requests in flight for each of 50 writers")
	flag.IntVar(&o.consumers, "followers", 100, "clients that follow")
	flag.IntVar(&o.rounds, "rounds", 8, "how often they come")
	flag.DurationVar(&o.length, "length", 2*time.Second, "of a measurement")
	flag.Parse()
	if err := run(&o); err != nil {
		fmt.Fprintln(os.Stderr, "followers:", err)
		os.Exit(1)
	}
}

func run(o *options) error {
	base, err := os.MkdirTemp("", "redoubt-followers-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(base)
	srv, err := process.Serve(o.server, base, startMax)
	if err != nil {
		return err
	}
	defer srv.Kill()
	writers := exec.Command("redis-benchmark", "-p", strconv.Itoa(srv.Port), "-t", "SET", "-P", o.pipeline, "-c", "50", "-n", endless,
		"-d", "64", "-r", "100000", "-q")
	if err := writers.Start(); err != nil {
		return err
	}
	defer writers.Wait() // it was killed, so its error is meaningless
	defer writers.Process.Kill()
	conn, err := wire.Dial(srv.Addr, startMax)
	if err != nil {
		return err
	}
	defer conn.Close()
	var idle, active, ratios, cpuSeconds float64
	var seen atomic.Int64
	for range o.rounds {
		list, err := connect(srv.Addr, o.consumers)
		if err != nil {
			return err
		}
		a, err := writeRate(conn, o.length)
		if err != nil {
			return err
		}
		before, began := load.CPUSeconds(os.Getpid()), time.Now()
		for _, c := range list {
			go consume(c, o.name, &seen)
		}
		b, err := writeRate(conn, o.length)
		if err != nil {
			return err
		}
		cpuSeconds += (load.CPUSeconds(os.Getpid()) - before) / time.Since(began).Seconds()
		for _, c := range list {
			c.Close()
		}
		idle, active, ratios = idle+a, active+b, ratios+b/a
	}
	n := float64(o.rounds)
	fmt.Printf("%.0f writes per second beside %d idle clients, %.0f while they follow: %.3f\n", idle/n, o.consumers, active/n, ratios/n)
	fmt.Printf("The followers saw %d changes, and took %.2f of a processor.\n", seen.Load(), cpuSeconds/n)
	return nil
}

func connect(addr string, n int) (list []*wire.Conn, err error) {
	for range n {
		c, err := wire.Dial(addr, startMax)
		if err != nil {
			return nil, err
		}
		list = append(list, c)
	}
	return list, nil
}

// writeRate returns the number of revisions per second.
func writeRate(conn *wire.Conn, length time.Duration) (float64, error) {
	time.Sleep(settle)
	began := time.Now()
	from, err := conn.Do("REVISION")
	if err != nil {
		return 0, err
	}
	time.Sleep(length)
	to, err := conn.Do("REVISION")
	return float64(to.Int-from.Int) / time.Since(began).Seconds(), err
}

// consume reads all new changes until the connection is closed.
func consume(c *wire.Conn, name string, seen *atomic.Int64) {
	for id := "$"; ; {
		r, err := c.Do("XREAD", "BLOCK", "0", "STREAMS", name, id)
		if err != nil || len(r.Elems) == 0 {
			return
		}
		entries := r.Elems[0].Elems[1].Elems
		id = entries[len(entries)-1].Elems[0].Text
		seen.Add(int64(len(entries)))
	}
}
