package keyspace

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
)

const day = 86_400_000

// evictionRig has two databases with twenty keys each. plain:0 to plain:9 have no deadline, and
// plain:n was last used at second n, and n times. timed:0 to timed:9 have deadlines, which are
// later the lower the number is.
func evictionRig(t *testing.T) *rig {
	r := newRig(t, 1)
	r.space.AccessTracking = &AccessTracking{}
	r.space.AccessTracking.Set(AccessSettings{Policy: AllKeysLRU, LFULogFactor: 0, LFUDecayMinutes: 0})
	for i := range int64(10) {
		r.apply(day+1000*i, func(tx *Tx) {
			for db := range uint32(2) {
				tx.Select(db)
				tx.Put(fmt.Appendf(nil, "plain:%d", i), text(0), []byte("a value of some length"))
				tx.Put(fmt.Appendf(nil, "timed:%d", i), text(2*day-i), []byte("a value of some length"))
			}
		})
		for range i {
			for db := range uint32(2) {
				v := r.space.View(db, day, day+1000*i, true)
				v.Touch(fmt.Appendf(nil, "plain:%d", i))
				v.Touch(fmt.Appendf(nil, "timed:%d", i))
			}
		}
	}
	return r
}

func (r *rig) choose(e *Evictor, p EvictionPolicy, seed uint64, max int) []EvictionVictim {
	return e.Choose(r.space, EvictOptions{
		Policy: p, SamplesPerDB: 40, NowMillis: day + 20_000, RandomSeed: seed, BytesToFree: 1 << 30, KeysMax: max,
	})
}

func victimNames(victims []EvictionVictim) string {
	var out []string
	for _, v := range victims {
		out = append(out, fmt.Sprintf("%d/%s", v.DB, v.Key))
	}
	slices.Sort(out)
	return strings.Join(out, " ")
}

func TestChooseByPolicy(t *testing.T) {
	r := evictionRig(t)
	for _, c := range []struct {
		policy EvictionPolicy
		max    int
		want   string
	}{
		{AllKeysLRU, 4, "0/plain:0 0/timed:0 1/plain:0 1/timed:0"},
		{AllKeysLFU, 4, "0/plain:0 0/timed:0 1/plain:0 1/timed:0"},
		{VolatileLRU, 4, "0/timed:0 0/timed:1 1/timed:0 1/timed:1"},
		{VolatileLFU, 4, "0/timed:0 0/timed:1 1/timed:0 1/timed:1"},
		{VolatileTTL, 4, "0/timed:8 0/timed:9 1/timed:8 1/timed:9"},
		{NoEviction, 4, ""},
	} {
		right := 0
		for seed := range uint64(20) { // samples may miss one
			if victimNames(r.choose(&Evictor{}, c.policy, seed, c.max)) == c.want {
				right++
			}
		}
		if right < 12 {
			t.Errorf("%v takes %s %d times in 20", c.policy, c.want, right)
		}
	}
}

// Every policy reaches every key that it may evict, and no other. It takes no key twice before that
// is evicted.
func TestChooseReachesAll(t *testing.T) {
	r := evictionRig(t)
	for p := AllKeysLRU; p <= VolatileTTL; p++ {
		e := &Evictor{}
		var all []EvictionVictim
		for seed := range uint64(10) {
			all = append(all, r.choose(e, p, seed, 7)...)
		}
		names := victimNames(all)
		want := 40
		if p.Volatile() {
			want = 20
		}
		if n := len(strings.Fields(names)); n != want || len(slices.Compact(strings.Fields(names))) != want ||
			p.Volatile() && strings.Contains(names, "plain") {
			t.Errorf("%v takes %d keys, want %d: %s", p, n, want, names)
		}
		if more := r.choose(e, p, 99, 1); len(more) != 0 {
			t.Errorf("%v takes %s, which goes already", p, victimNames(more))
		}
		e.Release(all[:1])
		if again := r.choose(e, p, 99, 2); len(again) != 1 || victimNames(again) != victimNames(all[:1]) {
			t.Errorf("%v takes %s, want %s, which did not go", p, victimNames(again), victimNames(all[:1]))
		}
	}
}

// The victims free what was asked for, and hardly more.
func TestChooseStopsWhenEnough(t *testing.T) {
	r := evictionRig(t)
	for p := AllKeysLRU; p <= VolatileTTL; p++ {
		e := &Evictor{}
		one := e.Choose(r.space, EvictOptions{Policy: p, SamplesPerDB: 5, NowMillis: day, BytesToFree: 1, KeysMax: 100})
		if len(one) != 1 {
			t.Fatalf("%v takes %d keys for a byte", p, len(one))
		}
		e.Release(one)
		three := e.Choose(r.space, EvictOptions{
			Policy: p, SamplesPerDB: 5, NowMillis: day, BytesToFree: one[0].SizeBytes * 5 / 2, KeysMax: 100,
		})
		if len(three) != 3 {
			t.Errorf("%v takes %d keys for the bytes of two and a half", p, len(three))
		}
	}
}

// A key that changed since it was chosen stays. So does one that has no deadline any more.
func TestEvictLeavesWhatChanged(t *testing.T) {
	r := evictionRig(t)
	victims := r.choose(&Evictor{}, VolatileTTL, 1, 4)
	slices.SortFunc(victims, func(a, b EvictionVictim) int {
		return strings.Compare(victimNames([]EvictionVictim{a}), victimNames([]EvictionVictim{b}))
	})
	var got string
	r.apply(day+10_000, func(tx *Tx) {
		tx.Persist([]byte("timed:8"))
		tx.Delete([]byte("timed:9"))
		for _, v := range victims {
			tx.Select(v.DB)
			got += bit(tx.Evict(v.Key, v.ModRev))
		}
	})
	if got != "0011" || r.space.EvictedKeyCount != 2 {
		t.Errorf("Evict of a persisted, a deleted and two other keys = %s, want 0011; %d counted", got, r.space.EvictedKeyCount)
	}
}

func TestLFUCounter(t *testing.T) {
	u := keyAccessInfo{lastAccessMillis: 10 * 60_000, lfuCounter: 20}
	for _, c := range []struct {
		now, decay int64
		want       uint8
	}{{10 * 60_000, 1, 20}, {11*60_000 - 1, 1, 20}, {11 * 60_000, 1, 19}, {15 * 60_000, 2, 18}, {600 * 60_000, 1, 0},
		{600 * 60_000, 0, 20}} {
		if got := u.frequency(c.now, c.decay); got != c.want {
			t.Errorf("a counter of 20 at minute 10 is %d at %d ms with a decay time of %d, want %d", got, c.now, c.decay, c.want)
		}
	}
	for _, c := range []struct {
		uses     int
		factor   int64
		low, top uint8
	}{{1000, 0, 255, 255}, {100, 1, 14, 22}, {1000, 10, 14, 24}, {100_000, 10, 120, 165}} {
		// the table in redis.conf; the counter starts at 5
		counter := uint8(lfuCounterInitial)
		chance := rng{7}
		for range c.uses {
			counter = incrementLFU(counter, c.factor, chance.next())
		}
		if counter < c.low || counter > c.top {
			t.Errorf("%d uses at a factor of %d count %d, want %d to %d", c.uses, c.factor, counter, c.low, c.top)
		}
	}
}

func TestAccessesAreRecorded(t *testing.T) {
	r := evictionRig(t)
	uses := func(key string) string {
		v := r.space.View(0, day, day+20_000, true)
		it, _ := v.Inspect([]byte(key))
		return fmt.Sprintf("%d ms, %d", v.IdleTime(it), v.Frequency(it))
	}
	if got, want := uses("plain:3"), "17000 ms, 8"; got != want {
		t.Errorf("a key written once and read three times at second 3 has %s, want %s", got, want)
	}
	r.apply(day+19_000, func(tx *Tx) { tx.Put([]byte("plain:3"), text(0), []byte("other")) })
	if got, want := uses("plain:3"), "1000 ms, 9"; got != want {
		t.Errorf("after a write it has %s, want %s", got, want)
	}
	// A write has the time of its proposal, which a read may have passed by the time it is applied.
	earlier := r.space.View(0, day, day+18_999, true)
	if it, _ := earlier.Inspect([]byte("plain:3")); earlier.IdleTime(it) != 0 {
		t.Errorf("a key that is used in the next second has been idle for %d ms", earlier.IdleTime(it))
	}
	r.apply(day+19_000, func(tx *Tx) {
		tx.Put([]byte("restored"), text(0), nil)
		tx.SetIdle([]byte("restored"), 100)
		tx.Put([]byte("often"), text(0), nil)
		tx.SetFrequency([]byte("often"), 77)
	})
	if got, want := uses("restored")+"; "+uses("often"), "101000 ms, 5; 1000 ms, 77"; got != want {
		t.Errorf("restored keys have %s, want %s", got, want)
	}
	r.apply(day+19_000, func(tx *Tx) {
		tx.Put([]byte("for ever"), text(0), nil)
		tx.SetIdle([]byte("for ever"), math.MaxInt64)
	})
	if got, want := uses("for ever"), fmt.Sprintf("%d ms, 5", idleMax*1000+1000); got != want {
		t.Errorf("a key that was not used for ever has %s, want %s", got, want)
	}
}

// With PreferLargeKeys, a large key is evicted before smaller ones that were used less recently or
// less often.
func TestChooseBySize(t *testing.T) {
	r := evictionRig(t)
	r.apply(day+9000, func(tx *Tx) { tx.Put([]byte("plain:9"), text(0), make([]byte, 100_000)) })
	for _, policy := range []EvictionPolicy{AllKeysLRU, AllKeysLFU} {
		for _, bySize := range []bool{false, true} {
			o := EvictOptions{Policy: policy, SamplesPerDB: 400, NowMillis: day + 20_000, RandomSeed: 1, BytesToFree: 1, KeysMax: 1,
				PreferLargeKeys: bySize}
			if got := victimNames(new(Evictor).Choose(r.space, o)); got == "0/plain:9" != bySize {
				t.Errorf("%v, by size %v: %s is evicted", policy, bySize, got)
			}
		}
	}
}

// Keys that are read on one member are not the first to be evicted on another.
func TestReadsOfAnotherMember(t *testing.T) {
	for _, policy := range []EvictionPolicy{AllKeysLRU, AllKeysLFU} {
		reader, writer := evictionRig(t), evictionRig(t)
		reader.space.AccessTracking.Set(AccessSettings{Policy: policy, SampleReads: true})
		v := reader.space.View(1, day, day+15_000, true)
		for range 20 {
			v.Touch([]byte("plain:0"))
			v.Touch([]byte("timed:0"))
		}
		reads := reader.space.TakeReads(day + 15_000)
		if policy.LRU() && len(reads) != 2*sampledReadBytes {
			t.Errorf("reads of two keys in one second take %d bytes", len(reads))
		}
		if again := reader.space.TakeReads(day + 15_000); len(again) != 0 {
			t.Errorf("%v: %d bytes are taken twice", policy, len(again))
		}
		writer.space.ApplyReads(reads, day+16_000)
		var got []string
		for _, v := range writer.choose(&Evictor{}, policy, 1, 6) {
			if strings.HasSuffix(string(v.Key), ":0") {
				got = append(got, fmt.Sprint(v.DB))
			}
		}
		if !slices.Equal(got, []string{"0", "0"}) {
			t.Errorf("%v: the oldest keys are evicted from the databases %v, want only the two of database 0", policy, got)
		}
	}
}

// FuzzApplyReads checks that no sample from another member does harm.
func FuzzApplyReads(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x01\xff\xff\xff\xff\xff\x05\x00"))
	f.Add(slices.Repeat([]byte("\x00\x00\x00\x01\x3f\x01\x02\x03\x04\x05"), 2*readsPerLock))
	f.Fuzz(func(t *testing.T, reads []byte) {
		r := evictionRig(t)
		r.space.Store.RLock()
		defer r.space.Store.RUnlock()
		r.space.ApplyReads(reads, day)
	})
}

// evictFirst evicts the key that the policy chooses among all, and returns its name.
func (r *rig) evictFirst(e *Evictor, now int64) string {
	v := e.Choose(r.space, EvictOptions{
		Policy: r.space.AccessTracking.load().Policy, SamplesPerDB: 200, NowMillis: now, BytesToFree: 1, KeysMax: 1,
	})[0]
	r.apply(now, func(tx *Tx) { tx.Evict(v.Key, v.ModRev) })
	return string(v.Key)
}

func TestOrderOfEviction(t *testing.T) {
	// Each step takes a second. + writes a key, ? reads it, and - expects its eviction.
	for _, c := range []struct {
		name   string
		policy EvictionPolicy
		steps  string
	}{
		{"a scan leaves a popular key", AllKeysAdaptive, "+a, ?a, ?a, +b, +c, -b -c -a"},
		{"a burst counts once", AllKeysAdaptive, "+a ?a ?a ?a, +b, -a"},
		{"popularity fades", AllKeysAdaptive, "+a, ?a,,,,,,,, +b, -a"},
		{"an evicted key resumes its count", AllKeysAdaptive, "+a, ?a, -a, +a, +b, -b"},
		{"a read saves a candidate", AllKeysLRU, "+a, +b, +c,,,,,, -a ?b -c"},
		{"only writes count", AllKeysLRM, "+a +b +c +a, ?b, -b -c -a"},
	} {
		r, evictor := newRig(t, 1), &Evictor{}
		r.space.AccessTracking = &AccessTracking{}
		r.space.AccessTracking.Set(AccessSettings{Policy: c.policy})
		for second, step := range strings.Split(c.steps, ",") {
			now := day + 1000*int64(second)
			for word := range strings.FieldsSeq(step) {
				switch key := word[1:]; word[0] {
				case '+':
					r.apply(now, func(tx *Tx) { tx.Put([]byte(key), text(0), nil) })
				case '?':
					v := r.space.View(0, now, now, true)
					v.Touch([]byte(key))
				case '-':
					if got := r.evictFirst(evictor, now); got != key {
						t.Errorf("%s: %s is evicted in second %d, want %s", c.name, got, second, key)
					}
				}
			}
		}
	}
}

// When names fill the memory, the size of a value is no reason to evict its key.
func TestChooseByIndexSize(t *testing.T) {
	r := evictionRig(t)
	r.apply(day+9000, func(tx *Tx) { tx.Put([]byte("plain:9"), text(0), make([]byte, 100_000)) })
	got := victimNames(new(Evictor).Choose(r.space, EvictOptions{
		Policy: AllKeysLRU, SamplesPerDB: 400, NowMillis: day + 20_000, BytesToFree: 1, KeysMax: 1, PreferLargeKeys: true, IndexOnly: true,
	}))
	if !strings.HasSuffix(got, ":0") {
		t.Errorf("%s is evicted, want one of the oldest keys", got)
	}
}
