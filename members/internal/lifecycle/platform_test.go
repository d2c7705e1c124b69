package lifecycle

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/need"
)

var platformCount = flag.Uint64("platforms", 60, "sequences of TestPlatforms")

const (
	outageTicksMax = 15
	readyTicksMax  = 5 // after a newcomer has caught up
	reactionTicks  = 4 // that a person needs to notice a loss, and to run RAFT REMOVE
	rolloutTicks   = 400
	cacheConfTicks = 30 // replace-lost-voters in dist/cache.conf
)

// platform replaces the machines of a cache. It knows nothing about Raft: it sees only processes
// and /readyz.
type platform struct {
	size        int
	declares    bool
	ending      string // "SIGTERM", "kill" or "power off", after which nothing refuses connections
	delay       int    // shutdown-delay
	awaitsExit  bool   // of an old machine, before the next step
	healthTicks int    // it ends a machine that has not been ready for this long
	copyTicks   int
	rollouts    [3]rollout
}

type rollout struct {
	trouble     string // "dead" or "sick": what has happened to the first machine; or ""
	count       int    // of machines to replace
	batch       int    // at once
	startsFirst bool
	pause       int // before each step
}

func oneOf[T any](random *rand.Rand, list ...T) T { return list[random.IntN(len(list))] }

func newPlatform(random *rand.Rand) platform {
	p := platform{size: oneOf(random, 3, 3, 5), declares: oneOf(random, false, true), delay: oneOf(random, 0, 5, 20),
		ending: oneOf(random, "SIGTERM", "SIGTERM", "kill", "power off"), awaitsExit: oneOf(random, false, true),
		healthTicks: oneOf(random, 10, 15, 30, 60), copyTicks: oneOf(random, 0, 1, 4)}
	for i := range p.rollouts {
		p.rollouts[i] = rollout{trouble: oneOf(random, "", "dead", "sick"), count: oneOf(random, 1, p.size, p.size),
			batch: oneOf(random, 1, 1, p.size), startsFirst: oneOf(random, false, true), pause: oneOf(random, 0, 0, 2, 10, 40)}
	}
	return p
}

// TestPlatforms lets each platform work on a cache of this release, and of the two before it.
func TestPlatforms(t *testing.T) {
	t.Parallel()
	results := map[release]map[string]int{release7: {}, release8: {}, thisRelease: {}}
	for seed := *firstSeed; seed < *firstSeed+need.Count(*platformCount); seed++ {
		p, survivedBefore := newPlatform(rand.New(rand.NewPCG(seed, 1))), 0
		for r := release7; r <= thisRelease; r++ {
			w := newWorld(seed)
			run := &platformRun{world: w, platform: p}
			result := w.catch(func() { run.run(r) })
			kind, _, _ := strings.Cut(cmp.Or(string(result), "survives"), ":")
			if r == thisRelease && run.survived < survivedBefore {
				kind = "an earlier release survives more rollouts"
			}
			survivedBefore = max(survivedBefore, run.survived)
			isAccepted := r != thisRelease || slices.Contains([]string{"survives", hopeless, oversized}, kind)
			if results[r][kind]++; results[r][kind] == 1 && !isAccepted {
				t.Errorf("seed %d: %s (%s)\n%+v\n%s", seed, kind, result, p, w.lastSteps())
			}
		}
	}
	t.Logf("%v", results)
}

// hopeless is an outage that no person could have prevented: the platform has left a minority of
// the size, or has killed half of the machines within reactionTicks and without a newcomer's
// readiness.
const hopeless = "nobody could have helped"

// oversized is an outage of a group that had no expected-voters, and has taken the machines of a
// batch for its size. It cannot tell them from five that are meant to stay.
const oversized = "it needed expected-voters"

type platformRun struct {
	*world
	platform
	cache *deployment

	ending      map[*machine]bool
	readyAt     map[*machine]int // or its launch
	lossTicks   []int
	outageTicks int
	survived    int // rollouts
	isHopeless  bool
}

func (p *platformRun) run(r release) {
	p.cache = &deployment{name: "balancer", size: p.size, isCache: true, declares: p.declares, contacts: balanced, release: r,
		lostAfterTicks: cacheConfTicks}
	p.deployments, p.ending, p.readyAt = []*deployment{p.cache}, map[*machine]bool{}, map[*machine]int{}
	p.create(p.cache)
	for _, m := range p.cache.machines {
		p.readyAt[m] = p.now
	}
	p.cache.copyTicks = p.copyTicks
	for _, r := range p.rollouts {
		p.log("%+v", r)
		p.roll(r)
		p.wait(p.delay + cacheConfTicks + reactionTicks)
		if p.cache.release == thisRelease && !p.cache.isHealthy() && !p.isOversized() {
			p.fail("old machines remain members: %v", p.cache.machines[0].Members)
		}
		p.survived++
	}
}

func (p *platformRun) isOversized() bool {
	return !p.declares && slices.ContainsFunc(p.rollouts[:p.survived+1], func(r rollout) bool {
		isBlueGreen := r.startsFirst && r.trouble == "" && p.platform.ending == "SIGTERM" && p.delay > 0
		return r.batch > 1 && r.count > 1 && !isBlueGreen
	}) &&
		slices.ContainsFunc(p.cache.machines, func(m *machine) bool { return m.size > p.size })
}

func (p *platformRun) roll(r rollout) {
	old := p.shuffled(p.cache)[:r.count]
	if r.trouble != "" {
		p.log("%s is %s", old[0].address, r.trouble)
		if p.noteLoss(old[0]); r.trouble == "sick" {
			old[0].isSick, p.ending[old[0]] = true, true
		} else {
			p.kill(old[0], p.platform.ending != "kill")
		}
		p.wait(r.pause)
	}
	for batch := range slices.Chunk(old, r.batch) {
		if r.startsFirst {
			p.addReady(len(batch))
			p.wait(r.pause)
		}
		for _, m := range batch {
			p.end(m)
		}
		for p.awaitsExit && slices.ContainsFunc(batch, func(m *machine) bool { return slices.Contains(p.cache.machines, m) }) {
			p.wait(1)
		}
		if !r.startsFirst {
			p.addReady(len(batch))
			p.wait(r.pause)
		}
	}
}

// addReady starts machines, and returns when they or their replacements are ready.
func (p *platformRun) addReady(count int) {
	for range count {
		p.addMachine()
	}
	for began := p.now; slices.ContainsFunc(p.cache.machines, func(m *machine) bool { return !p.ending[m] && !m.isReady() }); p.wait(1) {
		if p.now-began > rolloutTicks {
			p.fail("no new machine gets ready")
		}
	}
}

func (p *platformRun) addMachine() {
	m := p.newMachine(p.cache, false)
	p.readyAt[m] = p.now
	p.launch(m, p.cache.contacts)
	// The balancer leads nowhere while all old machines drain.
	for _, other := range p.cache.machines[:len(p.cache.machines)-1] {
		m.join = append(m.join, other.address)
	}
}

func (p *platformRun) end(m *machine) {
	switch p.ending[m] = true; {
	case !slices.Contains(p.cache.machines, m):
	case p.platform.ending == "SIGTERM":
		p.log("%s gets SIGTERM", m.address)
		m.exitsAt = p.now + p.delay
		p.drain(m)
	default:
		p.noteLoss(m)
		p.kill(m, p.platform.ending != "kill")
	}
}

func (p *platformRun) kill(m *machine, vanishes bool) {
	m.hasVanished = vanishes
	p.terminate(m)
}

func (p *platformRun) noteLoss(m *machine) {
	if m.isReady() {
		p.lossTicks = append(p.lossTicks, p.now)
	}
}

func (p *platformRun) wait(ticks int) {
	for range ticks {
		p.lossTicks = slices.DeleteFunc(p.lossTicks, func(at int) bool { return p.now-at > reactionTicks })
		usable := len(slices.DeleteFunc(slices.Clone(p.cache.machines), func(m *machine) bool { return m.isSick || m.writes == nil }))
		p.isHopeless = p.isHopeless || usable <= p.size/2 || usable <= len(p.lossTicks)
		p.tick()
		if p.outageTicks++; slices.ContainsFunc(p.cache.machines, (*machine).isJoinable) {
			p.outageTicks, p.isHopeless = 0, false
		}
		if p.outageTicks > outageTicksMax {
			if !p.isHopeless && p.isOversized() {
				p.fail(oversized)
			}
			p.fail("%s", map[bool]string{true: hopeless, false: "the cache stops serving"}[p.isHopeless])
		}
		p.checkHealth()
	}
}

func (p *platformRun) checkHealth() {
	for _, m := range slices.Clone(p.cache.machines) {
		isWaiting := m.HasLeader && !m.hasJoined && !p.ending[m]
		switch {
		case m.isReady():
			if p.readyAt[m] = p.now; m.joinedAt == p.now {
				p.lossTicks = nil
			}
		case isWaiting && p.cache.release == thisRelease && p.now-m.askedAt > readyTicksMax:
			p.fail("a newcomer is ready too late: %s", m.address)
		case !p.ending[m] && p.outageTicks == 0 && p.now-p.readyAt[m] >= p.healthTicks:
			p.log("%s has failed its health check", m.address)
			p.end(m)
			p.addMachine()
		}
	}
}

func (w *world) lastSteps() string { return strings.Join(w.trace[max(0, len(w.trace)-40):], "\n") }

func (r release) String() string { return fmt.Sprint("0.", int(r)) }
