package roundtrips

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var (
	program = flag.String("program", "", "the server; by default it is built")
	record  = flag.String("record", "", "write testdata/NAME.txt instead of comparing")
)

const (
	attemptsMax    = 20 // for a cell that is too high
	recordedCounts = 3  // of which the two lowest have to agree
	nameWidth      = 32
)

// cell is a position in the table.
type cell struct{ shape, column string }

func TestRoundTrips(t *testing.T) {
	if *program == "" {
		*program = process.MustBuild(t)
	}
	table, names := map[cell]float64{}, []string{}
	if *record == "" {
		table = readTable(t, "main")
	}
	for i, setup := range setups {
		t.Run(fmt.Sprint("setup", i), func(t *testing.T) {
			columns := setup(t)
			for _, c := range columns {
				names = append(names, c.name)
			}
			for _, s := range shapes {
				for _, c := range columns {
					table[cell{s.name, c.name}] = c.measure(t, s, table[cell{s.name, c.name}])
				}
			}
		})
	}
	if *record != "" && !t.Failed() {
		writeTable(t, *record, names, table)
	}
}

func (c column) measure(t *testing.T, s shape, want float64) float64 {
	pooled, worker, subscriber := wire.MustDial(t, c.node.Addr()), wire.MustDial(t, c.node.Addr()), wire.MustDial(t, c.other.Addr())
	for _, conn := range []*wire.Conn{pooled, worker, subscriber} {
		defer conn.Close()
	}
	if s.hasSubscriber {
		subscriber.MustDo(t, "SUBSCRIBE", "news")
	}
	var counts []float64
	for len(counts) < attemptsMax {
		c.count(t, s, pooled, worker, false) // opens links, stores scripts and renews leases
		n := c.count(t, s, pooled, worker, true)
		if !c.hasSameLeader(t) {
			continue
		}
		counts = append(counts, n)
		switch slices.Sort(counts); {
		case *record != "" && len(counts) >= recordedCounts && counts[0] == counts[1]:
			return counts[1]
		case *record == "" && counts[0] <= want:
			if counts[0] < want {
				t.Logf("%s, at %s: only %v round trips instead of %v", s.name, c.name, counts[0], want)
			}
			return counts[0]
		}
	}
	t.Errorf("%s, at %s: %v round trips, want %v", s.name, c.name, counts[0], want)
	return counts[0]
}

// count runs a shape once, and returns its round trips if the network stops.
func (c column) count(t *testing.T, s shape, conn, worker *wire.Conn, stops bool) float64 {
	var awaited, others []chan error
	if s.blocked != "" {
		awaited = append(awaited, c.send(t, worker, s.blocked))
	}
	if stops {
		c.net.awaitIdle()
	}
	if c.net.step(stops); s.isNew {
		conn = wire.MustDial(t, c.node.Addr())
		defer conn.Close()
	}
	steps := 0
	for requests := range strings.SplitSeq(s.requests, " | ") {
		awaited = append(awaited, c.send(t, conn, requests))
		for stops {
			if c.net.awaitIdle(); !slices.ContainsFunc(awaited, func(done chan error) bool { return len(done) == 0 }) {
				break
			}
			if s.others != "" {
				other := wire.MustDial(t, c.node.Addr())
				defer other.Close()
				others = append(others, c.send(t, other, s.others))
				c.net.awaitIdle()
			}
			if c.net.step(true) {
				steps++
			}
		}
		for ; len(awaited) > 0; awaited = awaited[1:] {
			must(t, <-awaited[0])
		}
	}
	c.net.step(false)
	for _, done := range others {
		must(t, <-done)
	}
	return float64(steps) / 2
}

// send sends a pipeline. The channel gets the outcome when all replies have arrived.
func (c column) send(t *testing.T, conn *wire.Conn, requests string) chan error {
	lines, done := strings.Split(c.keys.Replace(requests), "; "), make(chan error, 1)
	for _, line := range lines {
		conn.Append(strings.Fields(line)...)
	}
	conn.Deadline(time.Now().Add(time.Minute))
	must(t, conn.Flush())
	go func() {
		for _, line := range lines {
			if reply, err := conn.Read(); err != nil || reply.Err() != nil {
				done <- fmt.Errorf("%s, at %s: %w", line, c.name, cmp.Or(err, reply.Err()))
				return
			}
		}
		done <- nil
	}()
	return done
}

func readTable(t *testing.T, name string) map[cell]float64 {
	text, err := os.ReadFile("testdata/" + name + ".txt")
	must(t, err)
	lines, table := slices.Collect(strings.Lines(string(text))), map[cell]float64{}
	for _, line := range lines[1:] {
		for i, word := range strings.Fields(line[nameWidth:]) {
			table[cell{strings.TrimSpace(line[:nameWidth]), strings.Fields(lines[0])[i]}], err = strconv.ParseFloat(word, 64)
			must(t, err)
		}
	}
	return table
}

func writeTable(t *testing.T, name string, columns []string, table map[cell]float64) {
	text := fmt.Appendf(nil, "%*s  %s\n", nameWidth, "", strings.Join(columns, "  "))
	for _, s := range shapes {
		text = fmt.Appendf(text, "%-*s", nameWidth, s.name)
		for _, c := range columns {
			text = fmt.Appendf(text, "  %*v", len(c), table[cell{s.name, c}])
		}
		text = append(text, '\n')
	}
	must(t, os.WriteFile("testdata/"+name+".txt", text, 0o644))
}

func must(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}
