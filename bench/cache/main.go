// Command cache measures Redoubt as a cache, next to a redis-server without a log. It reads /proc,
// so it needs Linux.
//
//	go run ./bench/cache
//	go run ./bench/cache -parts memory,drift -maxmemory 64
//	go run ./bench/cache -parts page -round-trip 2ms -args "--io-threads 2"
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/test/process"
)

// bench is one run: its flags, and the servers of the current part.
type bench struct {
	binary    string
	dir       string
	args      []string // for every Redoubt node
	maxmemory int64    // bytes
	policy    string
	requests  int
	pages     int
	roundTrip time.Duration
	syncDelay time.Duration
	idleTime  time.Duration

	traceFiles  string // misses: a pattern of file names
	replayTime  time.Duration
	keysPercent int

	onlyConfig string // page: the name of one configuration; empty for all

	proxyRoundTrip time.Duration // set by calibrateDelay
	stops          []func()      // stop the running servers
}

type part struct {
	name string
	run  func(*bench) error
}

func parts() []part {
	return []part{
		{"memory", (*bench).memory},
		{"writes", (*bench).writes},
		{"misses", (*bench).misses},
		{"drift", (*bench).drift},
		{"tiered", (*bench).tiered},
		{"disk", (*bench).disk},
		{"page", (*bench).page},
		{"reads", (*bench).reads},
		{"idle", (*bench).idle},
	}
}

func main() {
	var all []string
	for _, p := range parts() {
		all = append(all, p.name)
	}
	var b bench
	names := flag.String("parts", strings.Join(all, ","), "parts to run")
	args := flag.String("args", "", "more arguments for every Redoubt node")
	megabytes := flag.Int64("maxmemory", 256, "maxmemory in MB; the parts writes, tiered and disk use a quarter of it")
	flag.StringVar(&b.binary, "binary", "", "the program; by default it is built")
	flag.StringVar(&b.dir, "dir", os.TempDir(), "folder on the disk to use")
	flag.StringVar(&b.policy, "policy", "allkeys-lru", "maxmemory-policy of both servers")
	flag.IntVar(&b.requests, "n", 200_000, "requests that are measured")
	flag.IntVar(&b.pages, "pages", 30, "pages per member and configuration")
	flag.DurationVar(&b.roundTrip, "round-trip", time.Millisecond, "page: delay added to a round trip between members")
	flag.DurationVar(&b.syncDelay, "fsync", 2*time.Millisecond, "page: delay added to each fsync of the Raft log")
	flag.StringVar(&b.onlyConfig, "config", "", "page: only this configuration, such as leases or both")
	flag.DurationVar(&b.idleTime, "idle", 10*time.Second, "idle: how long to measure")
	flag.StringVar(&b.traceFiles, "traces", "", "misses: pattern of files with 4 bytes per request, plain or .xz; default: synthetic")
	flag.DurationVar(&b.replayTime, "replay", 2*time.Minute, "misses: time over which the requests of a trace are spread")
	flag.IntVar(&b.keysPercent, "capacity", 10, "misses: percentage of a trace's keys that fit into the cache")
	flag.Parse()
	b.args, b.maxmemory = strings.Fields(*args), *megabytes*mb
	if err := b.run(strings.Split(*names, ",")); err != nil {
		fmt.Fprintln(os.Stderr, "cache:", err)
		os.Exit(1)
	}
}

func (b *bench) run(names []string) (err error) {
	var selected []part
	for _, name := range names {
		i := slices.IndexFunc(parts(), func(p part) bool { return p.name == name })
		if i < 0 {
			return fmt.Errorf("there is no part %q", name)
		}
		selected = append(selected, parts()[i])
	}
	if b.dir, err = os.MkdirTemp(b.dir, "bench-cache-"); err != nil {
		return err
	}
	defer os.RemoveAll(b.dir)
	if b.binary == "" {
		if b.binary, err = process.Build(b.dir); err != nil {
			return err
		}
	}
	printRow("", "Redoubt", "Redis")
	printRow("---", "---", "---")
	for _, p := range selected {
		err := p.run(b)
		b.stopServers()
		if err := reportUnsupported(p.name, err); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return nil
}

// reportUnsupported prints a row if err says that the program lacks a directive, and returns any
// other error.
func reportUnsupported(what string, err error) error {
	if errors.Is(err, errUnsupported) {
		printRow(what, err.Error(), "")
		return nil
	}
	return err
}

func printRow(what, redoubt, redis string) {
	fmt.Printf("| %-68s | %-28s | %-22s |\n", what, redoubt, redis)
}
