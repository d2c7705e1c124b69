package budget

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
)

var mixtureCount = flag.Int("mixtures", 200, "how many to simulate")

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func newMixture(seed uint64) mixture {
	const ms = time.Millisecond
	random := rand.New(rand.NewPCG(seed, 1<<40))
	m := mixture{seed: seed, roundTrip: pick(random, ms, 10*ms, 40*ms), inFlightMax: pick(random, 16, 16, 25, 100)}
	newPopulation := func(share float64) population {
		p := population{kind: pick(random, waitsForReply, waitsForReply, fixedRate, fixedRate, fixedRate, sharesConnection), share: share,
			timeout: pick(random, 100*ms, 300*ms, 500*ms, 1000*ms, 1000*ms, 2000*ms, 0), units: pick(random, 1, 1, 2, 4),
			reconnects: random.IntN(5) > 0, isDroppable: random.IntN(5) > 0, keyCount: pick(random, 20, 1000, 1<<30, 1<<30)}
		switch p.kind {
		case waitsForReply:
			p.workers, p.share = 2+random.IntN(150)/p.units, share*pick(random, 1.0, 1, 20)
		case sharesConnection:
			p.reconnects, p.isDroppable = false, false
		}
		return p
	}
	load, count := pick(random, 0.3, 0.5, 0.7, 0.8, 0.9, 1.2, 2, 3, 10), 1+random.IntN(3)
	for range count {
		p := newPopulation(load / float64(count))
		m.populations, m.load = append(m.populations, p), m.load+p.share
	}
	if random.IntN(8) == 0 {
		m.populations = append(m.populations, population{kind: bulkLoad, share: 1, units: quantumUnits, keyCount: 1 << 30})
		m.load++
	}
	if random.IntN(3) > 0 {
		m.pause = pick(random, 300*ms, 1400*ms, 1400*ms, 3000*ms)
	} else {
		p := newPopulation(pick(random, 2.0, 3, 10))
		p.isSpike, m.spike = true, pick(random, 1000*ms, 4000*ms)
		m.populations = append(m.populations, p)
	}
	return m
}

// sentIn returns the requests of a period.
func (w *world) sentIn(from, until time.Duration) []*request {
	return slices.DeleteFunc(slices.Clone(w.requests), func(r *request) bool { return r.sentAt < from || r.sentAt >= until })
}

func timeouts(requests []*request) int {
	return len(slices.DeleteFunc(requests, (*request).isInTime))
}

// usefulShare is the work of a period that was answered in time, as a share of the capacity.
func (w *world) usefulShare(from, until time.Duration) float64 {
	units := 0
	for _, r := range w.requests {
		if r.isInTime() && r.answeredAt >= from && r.answeredAt < until {
			units += r.units
		}
	}
	return float64(time.Duration(units)*unitTime) / float64(until-from)
}

// offered returns the load of the clients that do not adapt to the node, and whether those are all.
func (m mixture) offered() (load float64, isFixed bool) {
	isFixed = true
	for _, p := range m.populations {
		switch {
		case p.isSpike:
		case p.kind == fixedRate || p.kind == sharesConnection:
			load += p.share
		default:
			isFixed = false
		}
	}
	return load, isFixed
}

// canShed reports whether all clients leave after a timeout that the node can notice, and whether
// their work may be dropped then.
func (m mixture) canShed() bool {
	return !slices.ContainsFunc(m.populations, func(p population) bool { return !p.isDroppable || !p.reconnects || p.timeout < stayTime })
}

// harms returns what a discipline does to the clients of a mixture, by the rule that it breaks.
func harms(m mixture, subject func(*world) discipline, applies map[string]int) map[string]string {
	got, plain, found := simulate(m, subject), simulate(m, newPlainQueue), map[string]string{}
	check := func(rule string, holds bool, format string, args ...any) {
		if applies[rule]++; !holds {
			found[rule] = fmt.Sprintf(format, args...)
		}
	}
	check("order of a key", got.staleCount == 0, "%d writes have overwritten a later one", got.staleCount)

	// A load is borne if nobody comes near a timeout without the disturbance.
	calm := m
	calm.pause, calm.spike = 0, 0
	load, isFixed := m.offered()
	isBorne := load < 1 && !slices.ContainsFunc(simulate(calm, newPlainQueue).requests, func(r *request) bool {
		return r.timeout > 0 && r.answeredAt-r.sentAt > r.timeout*8/10
	})
	recoveredAt := m.calmAt() + recoveryMax
	if isBorne && (m.canShed() || timeouts(plain.sentIn(recoveredAt, m.end())) == 0) {
		n := timeouts(got.sentIn(recoveredAt, m.end()))
		check("recovery", n == 0, "%d requests time out 3 s after the disturbance", n)
	}

	var longestTimeout, delay time.Duration
	for i, r := range got.replayInOrder().requests {
		if longestTimeout = max(longestTimeout, r.timeout); r.answeredAt != never {
			// A client that has left was delayed by what remained of its timeout, at least.
			answeredAt := got.requests[i].answeredAt
			if answeredAt == never {
				answeredAt = r.sentAt + r.timeout
			}
			delay = max(delay, answeredAt-r.answeredAt)
		}
	}
	if m.spike == 0 && m.load < 1 && (isBorne || isFixed) {
		tolerance := m.roundTrip
		if !isFixed { // after a pause, workers return together, and exceed the capacity for a moment
			tolerance = 100 * time.Millisecond
		}
		check("order below the capacity", delay <= tolerance, "a reply comes %v later than in order of arrival", delay)
	}
	check("starvation", delay <= longestTimeout+m.pause, "a reply comes %v later than in order of arrival", delay)

	from := time.Duration(2 * time.Second)
	share, plainShare := got.usefulShare(from, m.end()), plain.usefulShare(from, m.end())
	check("useful work", share >= 0.9*plainShare, "%.2f of the capacity, and %.2f in order of arrival", share, plainShare)
	hasHotKeys := slices.ContainsFunc(m.populations, func(p population) bool { return p.keyCount < 1<<30 && p.units == 4 }) // not divisible
	if isFixed && load > 1 && m.canShed() && !hasHotKeys {
		share := got.usefulShare(recoveredAt, m.end())
		check("useful work under overload", share >= 0.7, "%.2f of the capacity", share)
	}
	return found
}

func TestMixtures(t *testing.T) {
	t.Parallel()
	count, applies := need.Count(*mixtureCount), map[string]int{}
	for seed := range uint64(count) {
		m := newMixture(seed)
		found := harms(m, newNodeQueue, applies)
		for _, rule := range slices.Sorted(maps.Keys(found)) {
			t.Errorf("%s: %s; %v", rule, found[rule], m)
		}
	}
	t.Logf("mixtures by the rules that apply: %v", applies)
}

func TestMixturesRejectNewestFirst(t *testing.T) {
	t.Parallel()
	broken := map[string]int{}
	rules := []string{"order of a key", "recovery", "order below the capacity", "starvation"}
	for seed := uint64(0); seed < 500 && slices.ContainsFunc(rules, func(rule string) bool { return broken[rule] == 0 }); seed++ {
		for rule := range harms(newMixture(seed), newNewestFirst, map[string]int{}) {
			broken[rule]++
		}
	}
	for _, rule := range rules {
		if broken[rule] == 0 {
			t.Errorf("no mixture shows the harm to the %s", rule)
		}
	}
	t.Logf("mixtures by the rules that are broken: %v", broken)
}
