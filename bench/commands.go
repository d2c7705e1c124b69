package main

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/command"
)

// This file compares the CPU time of every data command with a peer's.

const (
	smallElements = 16
	largeElements = 100_000
	argumentsMax  = 10_000
	unpackMax     = 7000 // arguments that a script can pass on
	depthMax      = 100  // calls in a pipeline; a small key that grows by as many stays small

	readRatioMax, writeRatioMax, anyRatioMax = 3, 6, 10

	// growthMin is by how much a ratio must exceed that of the next smaller case to be marked.
	growthMin = 3

	// A pipeline that takes longer than shortPipeline is not made deeper. A call that takes longer
	// than slowCall is measured in one context only, unless -precision is raised.
	shortPipeline = 1500 * time.Microsecond
	slowCall      = 5 * time.Millisecond
)

// The contexts of a call.
const (
	alone      = "alone"
	afterWrite = "after a write"
	inMulti    = "in MULTI"
	inScript   = "in a script"
)

// commandCase is a row of the table.
type commandCase struct {
	callLine
	callSize
	context string
	store   string // fresh or full
}

func (c commandCase) String() string {
	elements := "-"
	if len(c.fixtures()) > 0 {
		elements = number(float64(c.elements))
	}
	return fmt.Sprintf("`%s` | %s | %s | %s | %s", c.call, elements, number(float64(c.arguments)), c.context, c.store)
}

// commandCost is the CPU time per call.
type commandCost struct {
	commandCase
	own, peer   time.Duration
	growsFaster bool
}

func (c commandCost) ratio() float64 { return float64(c.own) / float64(max(c.peer, 1)) }

// commandBench is one run of the table.
type commandBench struct {
	*bench
	calls    callList
	servers  [2]*commandServer // Redoubt and the peer
	costs    []commandCost
	failures []error
}

func (b *bench) commands() {
	c := &commandBench{bench: b, calls: parseCallList(commandsText)}
	for _, lines := range c.calls.paragraphs {
		c.failures = append(c.failures, catch(func() { c.measureParagraph(lines) }))
	}
	c.print()
	peer := c.startPeer()
	if missing := slices.DeleteFunc(c.calls.missing(), peer.lacks); len(missing) > 0 {
		c.failures = append(c.failures, fmt.Errorf("commands.txt has no line for %s", strings.Join(missing, ", ")))
	}
	check(errors.Join(c.failures...))
}

func (b *commandBench) startPeer() *commandServer {
	return b.startCommandServer(b.peer + " --save '' --maxmemory 1gb --maxmemory-policy allkeys-lru")
}

// cases returns the selected cases of a line, smaller ones first.
func (b *commandBench) cases(l callLine, store string) (cases []commandCase) {
	elements := smallElements
	sizes := []callSize{{elements, 1}}
	if len(l.fixtures()) > 0 {
		elements = max(b.scaled(largeElements), smallElements+1)
		sizes = append(sizes, callSize{elements, 1})
	}
	if takesMany(l.call) {
		sizes = append(sizes, callSize{elements, b.scaled(argumentsMax / 10)}, callSize{elements, b.scaled(argumentsMax)})
	}
	spec, _ := b.calls.spec(l)
	for _, size := range slices.Compact(sizes) {
		for _, context := range []string{alone, afterWrite, inMulti, inScript} {
			impossible := context == inScript && (spec.Flags&(command.NoScript|command.NoScriptIn70) != 0 || size.arguments > unpackMax)
			if c := (commandCase{l, size, context, store}); !impossible && b.only.MatchString(strings.ReplaceAll(c.String(), "`", "")) {
				cases = append(cases, c)
			}
		}
	}
	return cases
}

func (b *commandBench) measureParagraph(lines []callLine) {
	defer b.cleanUp()
	b.servers = [2]*commandServer{}
	for _, store := range []string{"fresh", "full"} {
		var cases []commandCase
		for _, l := range lines {
			cases = append(cases, b.cases(l, store)...)
		}
		if len(cases) == 0 {
			continue
		}
		if b.servers[0] == nil {
			own := fmt.Sprint(redoubt, " ", must(filepath.Abs(b.conf)), " --sentinel-port 0 --metrics-port 0 --shutdown-delay 0")
			b.servers = [2]*commandServer{b.startCommandServer(own), b.startPeer()}
		}
		cases = slices.DeleteFunc(cases, func(c commandCase) bool {
			_, name := b.calls.spec(c.callLine)
			return b.servers[1].lacks(name)
		})
		for _, s := range b.servers {
			if s.addFixtures(b.calls.fixtures, cases); store == "full" {
				s.fillCache(b.scaled(largeElements / 4))
			}
		}
		b.servers[0].process.awaitIdle()
		for _, c := range cases {
			if err := catch(func() { b.measure(c) }); err != nil {
				b.failures = append(b.failures, fmt.Errorf("%v: %w", c, err))
				for _, s := range b.servers {
					s.client = b.dial(s.process[0].Addr) // the old connection may have unread replies
				}
			}
		}
	}
}

// measure records the median of a few pipelines on each server, taken in turns.
func (b *commandBench) measure(c commandCase) {
	var smaller *commandCost
	for i, other := range b.costs {
		switch {
		case other.callLine != c.callLine:
		case other.callSize == c.callSize && other.context == alone && max(other.own, other.peer) > slowCall && b.precision == 1:
			return
		case other.context == c.context && other.store == c.store:
			smaller = &b.costs[i]
		}
	}
	var own, peer []time.Duration
	depth := 1
	sample := func() time.Duration {
		own, peer = append(own, b.servers[0].cpuOf(c, depth)), append(peer, b.servers[1].cpuOf(c, depth))
		return max(slices.Min(own), slices.Min(peer))
	}
	for len(own) < 3*b.precision {
		if took := sample(); took < shortPipeline && depth < depthMax && c.arguments == 1 {
			own, peer, depth = nil, nil, depth*10
		} else if took > 10*slowCall && len(own) >= b.precision {
			break
		}
	}
	perCall := func(times []time.Duration) time.Duration {
		slices.Sort(times)
		return times[len(times)/2] / time.Duration(depth)
	}
	cost := commandCost{commandCase: c, own: perCall(own), peer: perCall(peer)}
	cost.growsFaster = smaller != nil && cost.ratio() > growthMin*max(smaller.ratio(), 1)
	b.costs = append(b.costs, cost)
}

func (b *commandBench) print() {
	slices.SortStableFunc(b.costs, func(x, y commandCost) int { return cmp.Compare(y.ratio(), x.ratio()) })
	b.header("Call", "Elements", "Arguments", "Context", "Store", "Redoubt", "Peer", "Ratio", "Notes")
	counts := map[int]int{}
	for _, c := range b.costs {
		target := writeRatioMax
		if spec, _ := b.calls.spec(c.callLine); c.ratio() > anyRatioMax {
			target = anyRatioMax
		} else if spec.Write == nil && (c.context == alone || c.context == inMulti) {
			target = readRatioMax
		}
		var notes []string
		if c.ratio() > float64(target) {
			notes = append(notes, fmt.Sprint("above ", target))
			counts[target]++
		}
		if c.growsFaster {
			notes = append(notes, "grows faster")
		}
		b.row(c.String(), duration(c.own), duration(c.peer), number(c.ratio()), strings.Join(notes, ", "))
	}
	fmt.Fprintf(b.out, "\nOf %d cases, %d are above %d. Of the others, %d reads are above %d, and %d writes and scripts above %d.\n",
		len(b.costs), counts[anyRatioMax], anyRatioMax, counts[readRatioMax], readRatioMax, counts[writeRatioMax], writeRatioMax)
}
