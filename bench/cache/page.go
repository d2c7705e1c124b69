package main

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/bench/load"
	"github.com/redoubt-db/redoubt/test/process"
)

// This file has the parts that use a group of three nodes.

// A page is what a web application sends for one request, one command after the other.
const (
	pageGets       = 20
	pageSets       = 2
	pageKeys       = 50
	pageValueBytes = 1024
)

func timed(into *load.Latencies, f func() error) error {
	start := time.Now()
	err := f()
	*into = append(*into, time.Since(start))
	return err
}

func millis(d time.Duration) string { return fmt.Sprintf("%.2f ms", d.Seconds()*1000) }

// runPages returns the median latencies of a GET, a SET and a page, as text.
func (b *bench) runPages(w *workload, srv *process.Server) (string, error) {
	c, err := w.dial(srv, 0)
	if err != nil {
		return "", err
	}
	defer c.Close()
	if err := c.set(0, pageKeys, fixedSize(pageValueBytes)); err != nil {
		return "", err
	}
	var gets, sets, pages load.Latencies
	page := func() (err error) {
		for i := 0; i < pageGets+pageSets && err == nil; i++ {
			if key := c.rng.IntN(pageKeys); i < pageGets {
				err = timed(&gets, func() error { return c.mustGet(key) })
			} else {
				err = timed(&sets, func() error { return c.set(key, key+1, fixedSize(pageValueBytes)) })
			}
		}
		return err
	}
	for range b.pages {
		if err := timed(&pages, page); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("%.2f, %.2f, %s", gets.At(0.5).Seconds()*1000, sets.At(0.5).Seconds()*1000, millis(pages.At(0.5))), nil
}

// runPagesWithWriter is runPages while another client keeps writing to another key on writeTo.
func (b *bench) runPagesWithWriter(w *workload, srv, writeTo *process.Server) (string, error) {
	writer, err := w.dial(writeTo, 1)
	if err != nil {
		return "", err
	}
	defer writer.Close()
	var stop atomic.Bool
	done := make(chan error)
	go func() {
		var err error
		for err == nil && !stop.Load() {
			err = writer.set(pageKeys, pageKeys+1, fixedSize(pageValueBytes))
		}
		done <- err
	}()
	text, err := b.runPages(w, srv)
	stop.Store(true)
	return text, errors.Join(err, <-done)
}

// page measures pages at the leader and at a follower, with delayed links and fsyncs.
func (b *bench) page() error {
	srv, err := b.startRedis()
	if err != nil {
		return err
	}
	if err := b.calibrateDelay(srv); err != nil {
		return err
	}
	w := newWorkload()
	redis, err := b.runPages(w, srv)
	if err != nil {
		return err
	}
	printRow(fmt.Sprintf("median GET, SET and page, with %v round trips and %v fsyncs", b.roundTrip, b.syncDelay), "", redis)
	for _, config := range [][2]string{
		{"default", ""},
		{"leases", "--read-consistency lease"},
		{"durability replicated", "--durability replicated"},
		{"both", "--read-consistency lease --durability replicated"},
	} {
		if b.onlyConfig != "" && b.onlyConfig != config[0] {
			continue
		}
		if err := reportUnsupported("- "+config[0], b.pageInGroup(w, config[0], strings.Fields(config[1]))); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) pageInGroup(w *workload, name string, args []string) error {
	group, err := b.startGroup(true, args...)
	if err != nil {
		return err
	}
	for i, role := range []string{"leader", "follower"} {
		text, err := b.runPages(w, group[i])
		if err != nil {
			return err
		}
		printRow("- "+name+", "+role, text, "")
		if text, err = b.runPagesWithWriter(w, group[i], group[0]); err != nil {
			return err
		}
		printRow("- "+name+", "+role+", with another writer", text, "")
	}
	return nil
}

// readRate returns the GETs per CPU second of all servers. Each list of targets is read in turn.
func (b *bench) readRate(servers []*process.Server, targets ...[]*process.Server) (string, error) {
	w := newWorkload()
	if err := w.fill(servers[0], 0, pageKeys, fixedSize(pageValueBytes)); err != nil {
		return "", err
	}
	start := usageOf(servers...)
	for _, list := range targets {
		if err := w.readUniformly(list, pageKeys, b.requests/4*len(list)); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("%.0f", float64(w.gets.Load())/usageOf(servers...).since(start).cpu.Seconds()), nil
}

// reads compares the GETs per CPU second of a single node with those of a whole group. Members that
// are read at the same time compete for this machine's CPUs, so they are also read in turn.
func (b *bench) reads() error {
	var single [2]string
	for i, start := range []startFunc{b.startRedoubt, b.startRedis} {
		srv, err := start()
		if one := []*process.Server{srv}; err == nil {
			single[i], err = b.readRate(one, one, one, one)
		}
		if b.stopServers(); err != nil {
			return err
		}
	}
	printRow("GETs per CPU second, one node", single[0], single[1])
	for _, mode := range []string{"lease", "linearizable"} {
		group, err := b.startGroup(false, "--read-consistency", mode)
		if err != nil {
			return err
		}
		separately, err := b.readRate(group, group[:1], group[1:2], group[2:])
		if err != nil {
			return err
		}
		together, err := b.readRate(group, group)
		if err != nil {
			return err
		}
		printRow("- three nodes, read-consistency "+mode+": in turn, together", separately+", "+together, "")
	}
	return nil
}
