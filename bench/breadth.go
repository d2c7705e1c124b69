package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file compares kinds of work that a throughput test does not reach with a peer that has no
// log. breadth_calls.go has the kinds that are calls, and breadth_states.go the others.

const breadthRounds = 3 // a row is their median, since background work lands in single rounds

// contender is Redoubt, the peer, or the build of -a.
type contender struct {
	program string
	isPeer  bool
}

// breadthRow has one value for each contender, in their order.
type breadthRow struct {
	kind, name string
	values     []float64
	format     func(float64) string
}

func (r breadthRow) ratio() float64 { return r.values[0] / max(r.values[1], 1) }

// breadthBench is one run of the table.
type breadthBench struct {
	*bench
	contenders []contender
	rows       []breadthRow
}

func (b *bench) breadth() {
	t := &breadthBench{bench: b, contenders: []contender{{program: redoubt}, {program: b.peer, isPeer: true}}}
	if b.baseline != redoubt {
		t.contenders = append(t.contenders, contender{program: b.baseline})
	}
	for _, k := range callKinds {
		t.measureKind(k.name, func() { t.calls(k) })
	}
	t.measureKind(kindRestart, t.afterRestart)
	t.measureKind(kindLoading, t.loading)
	t.measureKind(kindLone, t.loneCommands)
	t.measureKind(kindIdle, t.idle)
	t.print()
}

func (b *breadthBench) measureKind(name string, measure func()) {
	if b.only.MatchString(name) {
		defer b.cleanUp()
		measure()
	}
}

// command returns that of a single server. flags are for Redoubt, and common for the peer too.
func (c contender) command(common, flags string) string {
	if c.isPeer {
		return c.program + " --save '' " + common
	}
	return c.program + " --durability replicated --ballast-size 0 " + common + " " + flags
}

// addTimes adds a row. The contenders take turns at measure, which returns a CPU time.
func (b *breadthBench) addTimes(kind, name string, measure func(contender int) time.Duration) {
	samples := make([][]float64, len(b.contenders))
	for range breadthRounds {
		for i := range samples {
			samples[i] = append(samples[i], float64(measure(i)))
		}
	}
	row := breadthRow{kind: kind, name: name, format: func(nanos float64) string { return duration(time.Duration(nanos)) }}
	for _, list := range samples {
		row.values = append(row.values, middle(list))
	}
	b.rows = append(b.rows, row)
}

func middle(list []float64) float64 { return slices.Sorted(slices.Values(list))[len(list)/2] }

func (b *breadthBench) print() {
	if len(b.rows) == 0 {
		check(fmt.Errorf("no kind matches %s", &b.only))
	}
	slices.SortStableFunc(b.rows, func(x, y breadthRow) int { return cmp.Compare(y.ratio(), x.ratio()) })
	titles := []string{"Kind", "Case", "Ratio", "Redoubt", "Peer", "Other build"}
	b.header(titles[:3+len(b.contenders)]...)
	var ratios []float64
	for _, r := range b.rows {
		cells := []string{r.kind, strings.ReplaceAll(r.name, "|", `\|`), number(r.ratio())}
		for _, value := range r.values {
			cells = append(cells, r.format(value))
		}
		b.row(cells...)
		ratios = append(ratios, r.ratio())
	}
	fmt.Fprintf(b.out, "\nThe median ratio of %d cases is %s.\n", len(ratios), number(middle(ratios)))
}
