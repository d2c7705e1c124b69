package lifecycle

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/need"
)

var (
	sequenceCount = flag.Uint64("sequences", 400, "of TestSequencesOfEvents")
	firstSeed     = flag.Uint64("seed", 0, "of its first sequence")
)

const (
	eventsPerSequence = 12
	settleTicks       = 60
)

// contactStyle is what a new machine's configuration says about the others.
type contactStyle string

const (
	listsAll   contactStyle = "initial-cluster"
	listsThree contactStyle = "initial-cluster with three names" // as the chart
	joinsFirst contactStyle = "join with one member"
	balanced   contactStyle = "join with the balancer"
)

// TestSequencesOfEvents does to two neighboring groups what operators and their platforms do. It
// reports the first sequence for each kind of harm.
func TestSequencesOfEvents(t *testing.T) {
	t.Parallel()
	counts, events := map[string]int{}, 0
	for seed := *firstSeed; seed < *firstSeed+need.Count(*sequenceCount); seed++ {
		w := newWorld(seed)
		if result := w.catch(func() { w.play(&events) }); result != "" {
			kind, _, _ := strings.Cut(string(result), ":")
			if counts[kind]++; counts[kind] == 1 {
				t.Errorf("seed %d: %s\n%s", seed, result, w.lastSteps())
			}
		}
	}
	t.Logf("%d events; sequences with harm: %v", events, counts)
}

func (w *world) play(count *int) {
	for _, size := range []int{3, 5} {
		d := &deployment{name: fmt.Sprint("balancer", size), size: size, isCache: w.random.IntN(4) > 0, release: thisRelease,
			lostAfterTicks: 8,
			contacts:       []contactStyle{listsAll, listsThree, joinsFirst, balanced}[w.random.IntN(4)]}
		d.declares = d.isCache && w.random.IntN(2) == 0
		w.deployments = append(w.deployments, d)
		w.create(d)
		w.launchLocal(d)
	}
	events := []func(*deployment){w.loseVolumes, w.loseVolumes, w.loseVolumes, w.replaceOneByOne, w.scale, w.swap, w.reuseAddress,
		w.restoreCopy, w.editJoin, w.editJoin}
	for range eventsPerSequence {
		*count++
		events[w.random.IntN(len(events))](w.deployments[w.random.IntN(2)])
		for _, d := range w.deployments {
			w.expectHealth(d)
			w.restartLocal(d)
		}
	}
}

// checkAction judges what a node is about to do by the facts, which the node cannot see.
func (w *world) checkAction(m *machine, d Decision) {
	if d.Via != "" && w.owners[m.via.GroupID] != m.owner {
		var own, foreign bool
		for _, contact := range slices.Concat(m.join, m.initialCluster) {
			if other := w.reach(m, contact); other != nil && other.hasData() {
				own, foreign = own || other.owner == m.owner && other.isReady(), foreign || other.owner != m.owner
			}
		}
		if foreign && !own && m.writes == nil { // its configuration leads to the neighbor, and only there
			w.fail("")
		}
		w.fail("joins a neighbor: %s", m.address)
	}
	if d.Action == Discard && !m.via.writes.contains(m.writes) {
		w.fail("deletes writes: the group of %s lacks some of %s", d.Via, m.address)
	}
	for _, other := range m.owner.machines {
		if d.Action == Found && w.reach(m, other.address) != nil && other.writes != nil && slices.Contains(m.Callers, other.address) {
			w.fail("founds a second group: %s, although %s has called", m.address, other.address)
		}
	}
}

// isHealthy reports whether all machines are ready, and are the voters of one group.
func (d *deployment) isHealthy() bool {
	return !slices.ContainsFunc(d.machines, func(m *machine) bool {
		return !m.isReady() || m.GroupID != d.machines[0].GroupID || len(m.Members) != d.size
	})
}

func (w *world) await(condition func() bool) bool {
	for range settleTicks {
		if w.tick(); condition() {
			return true
		}
	}
	return false
}

func (w *world) expectHealth(d *deployment) {
	if w.await(d.isHealthy) {
		return
	}
	for _, m := range d.machines {
		w.log("%s %v%v up %t, %s in group %d %v: %s", m.address, m.join, m.initialCluster, m.isUp, m.State, m.GroupID, m.Members,
			m.last.Reason)
	}
	w.fail("does not recover: %+v", *d)
}

func (w *world) pause() {
	for range []int{0, 1, 2, 3, 5, 12}[w.random.IntN(6)] {
		w.tick()
	}
}

func (w *world) shuffled(d *deployment) []*machine {
	list := slices.Clone(d.machines)
	w.random.Shuffle(len(list), func(a, b int) { list[a], list[b] = list[b], list[a] })
	return list
}

// newMachine takes the address that was freed last, or an unused one.
func (w *world) newMachine(d *deployment, reuses bool) *machine {
	m := &machine{owner: d, address: fmt.Sprintf("%c%d", 'a'+w.random.IntN(26), w.newID())}
	if last := len(w.freed) - 1; reuses && last >= 0 {
		m.address, w.freed = w.freed[last], w.freed[:last]
	}
	d.machines = append(d.machines, m)
	return m
}

// launch writes a machine's configuration, which then stays as it is, and starts it.
func (w *world) launch(m *machine, style contactStyle) {
	for i, other := range m.owner.machines {
		switch {
		case style == listsAll:
			m.initialCluster = append(m.initialCluster, other.address)
		case style == listsThree && i < 3:
			m.initialCluster = append(m.initialCluster, namePrefix+other.address)
		case style == joinsFirst && i == 0:
			m.join = []string{other.address}
		case style == balanced:
			m.join = []string{m.owner.name}
		}
	}
	w.log("%s is launched with %v%v", m.address, m.join, m.initialCluster)
	w.start(m)
}

func (w *world) add(d *deployment, reuses bool) {
	m := w.newMachine(d, reuses)
	if w.launch(m, d.contacts); !w.await(m.isReady) {
		w.fail("a new machine does not get ready: %s: %s", m.address, m.last.Reason)
	}
}

func (w *world) terminate(m *machine) {
	w.log("%s is terminated", m.address)
	m.owner.machines = slices.DeleteFunc(m.owner.machines, func(other *machine) bool { return other == m })
	w.freed = append(w.freed, m.address)
}

// removeByHand is RAFT REMOVE.
func (w *world) removeByHand(old *machine) {
	for _, m := range old.owner.machines {
		m.remove(Member{ID: old.NodeID, Address: old.address}, false)
	}
}

// create begins a deployment from nothing. One machine gets the address that was freed last.
func (w *world) create(d *deployment) {
	w.log("%s is created", d.name)
	d.machines = nil
	reusing, style := w.random.IntN(d.size), listsAll
	for i := range d.size {
		w.newMachine(d, i == reusing)
	}
	if d.contacts == listsThree {
		style = listsThree
	}
	for _, m := range w.shuffled(d) {
		w.launch(m, style)
		w.pause()
	}
	w.expectHealth(d)
}

// loseVolumes wipes some volumes and mounts others late, perhaps during a partition.
func (w *world) loseVolumes(d *deployment) {
	if w.random.IntN(3) == 0 {
		for _, m := range w.shuffled(d)[:1+w.random.IntN(2)] {
			w.log("%s is cut off", m.address)
			m.isCutOff = true
		}
		w.pause()
	}
	victims, atOnce := w.shuffled(d)[:1+w.random.IntN(d.size)], w.random.IntN(2) == 0
	for _, m := range victims {
		m.isUp = m.isUp && !atOnce
	}
	for _, m := range victims {
		if old := m.volume; w.random.IntN(2) == 0 {
			m.unmounted = &old
		}
		w.log("%s starts without its volume", m.address)
		m.volume = volume{}
		w.start(m)
		w.pause()
	}
	w.log("all partitions end")
	for _, m := range d.machines {
		m.isCutOff = false
	}
	for _, m := range w.shuffled(d) {
		if m.unmounted != nil {
			w.pause()
			w.log("%s starts with its volume", m.address)
			m.volume, m.unmounted = *m.unmounted, nil
			w.start(m)
		}
	}
	if !w.await(d.isHealthy) && w.needsOperator(d, len(victims)) {
		w.create(d)
	}
}

// needsOperator lists the losses after which the manual promises no automatic recovery.
func (w *world) needsOperator(d *deployment, lost int) bool {
	isOutdated := slices.ContainsFunc(d.machines, func(m *machine) bool {
		return len(m.join) > 0 || slices.ContainsFunc(m.initialCluster, func(contact string) bool {
			other := w.reach(m, contact)
			return other == nil || other.owner != d || !slices.Equal(other.initialCluster, m.initialCluster)
		})
	})
	// Nobody calls a member that was removed for its silence, so only its own list can lead it
	// back.
	isForgotten := slices.ContainsFunc(d.machines, func(m *machine) bool {
		return m.State == Empty && !slices.ContainsFunc(slices.Concat(m.join, m.initialCluster), func(contact string) bool {
			return w.reach(m, contact) != nil && w.reach(m, contact) != m
		}) && slices.ContainsFunc(d.machines, func(o *machine) bool { return o.isReady() && memberAt(o.Members, m.address).ID == 0 })
	})
	return !d.isCache && lost > d.size/2 || lost == d.size && isOutdated || isForgotten && d.size == 5 && !d.declares
}

// replaceOneByOne goes on to the next machine as soon as the last one is ready.
func (w *world) replaceOneByOne(d *deployment) {
	startsFirst := w.random.IntN(2) == 0
	for _, old := range w.shuffled(d)[:1+w.random.IntN(d.size)] {
		if startsFirst {
			w.add(d, w.random.IntN(4) == 0)
			w.pause()
		}
		if w.terminate(old); !d.isCache {
			w.removeByHand(old)
		}
		if w.tick(); !slices.ContainsFunc(d.machines, (*machine).isReady) {
			w.fail("a rolling replacement stops the group: %s", d.name)
		}
		if !startsFirst {
			w.add(d, w.random.IntN(4) == 0)
		}
	}
}

func (w *world) scale(d *deployment) {
	d.size = 3 + 5 - d.size
	for len(d.machines) < d.size {
		w.add(d, false)
	}
	for _, old := range w.shuffled(d)[d.size:] {
		if w.terminate(old); !d.declares {
			w.removeByHand(old)
		}
		w.pause()
	}
}

// swap restarts two machines with their volumes, each at the other's address.
func (w *world) swap(d *deployment) {
	pair := w.shuffled(d)[:2]
	w.log("%s and %s swap their addresses", pair[0].address, pair[1].address)
	pair[0].volume, pair[1].volume, pair[1].isUp = pair[1].volume, pair[0].volume, false
	for _, m := range pair {
		w.start(m)
		w.pause()
	}
}

// reuseAddress gives the address of a dead member to the neighbor, before the member is replaced.
func (w *world) reuseAddress(d *deployment) {
	dead, neighbor := w.shuffled(d)[0], w.neighborOf(d)
	if w.terminate(dead); w.random.IntN(2) == 0 {
		w.create(neighbor)
	} else {
		old := w.shuffled(neighbor)[0]
		w.add(neighbor, true)
		w.terminate(old)
		w.removeByHand(old)
	}
	if !d.isCache {
		w.removeByHand(dead)
	}
	w.add(d, false)
}

// restoreCopy tests a backup at the address of a machine that was replaced, while a member loses
// its disk. The copy has the group's records until its startup has forgotten the configurations.
func (w *world) restoreCopy(d *deployment) {
	pair := w.shuffled(d)[:2]
	old, unlucky := pair[0], pair[1]
	w.terminate(old)
	w.removeByHand(old)
	w.add(d, false)
	test := &deployment{name: "restored", size: 1, release: thisRelease}
	restored := w.newMachine(test, true)
	w.deployments = append(w.deployments, test)
	w.log("a backup of %s is restored at %s", d.name, restored.address)
	w.start(restored)
	w.beginGroup(restored)
	restored.Former, restored.KnownConfigs = old.Former, old.KnownConfigs
	if restored.HasForeignConfigs() {
		restored.KnownConfigs = nil
	}
	w.expectHealth(test)
	if len(unlucky.initialCluster) > 0 { // with nothing but that address in join, it is asked to join the copy
		unlucky.volume = volume{}
		w.start(unlucky)
	}
	w.expectHealth(d)
	w.terminate(restored)
	w.deployments = w.deployments[:2]
}
