package raftlog

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// model is a simple log in memory.
type model struct {
	bootstrapped bool
	state        raftmsg.HardState // the newest
	durable      uint64            // commit index that survives a loss of power
	snapshot     raftmsg.Snapshot
	first        uint64
	entries      []raftmsg.Entry // from first on
}

func newModel() *model { return &model{first: 1} }

func (m *model) last() uint64 { return m.first + uint64(len(m.entries)) - 1 }

func (m *model) clone() *model {
	c := *m
	c.entries = slices.Clone(m.entries)
	return &c
}

func (m *model) save(u Update) {
	moved := len(u.Entries) > 0 || u.Snapshot != nil || u.State.Term != m.state.Term || u.State.Vote != m.state.Vote
	m.state = u.State
	for _, e := range m.entries {
		moved = moved || e.Type() == raftmsg.EntryChange && e.Index > m.durable && e.Index <= m.state.Commit
	}
	if moved {
		m.durable = m.state.Commit
	}
	if u.Snapshot != nil && u.Snapshot.Index > m.snapshot.Index {
		m.snapshot, m.first, m.entries = *u.Snapshot, u.Snapshot.Index+1, nil
	}
	for _, e := range u.Entries {
		m.entries = append(m.entries[:e.Index-m.first], e)
	}
}

// check compares a log with the model. After a loss of power a commit index that waited for a
// record may be lost, and removed entries may be back.
func (m *model) check(l *Log, lossy bool) error {
	s := l.Summary()
	if lossy && s.State.Commit >= m.durable && s.State.Commit < m.state.Commit {
		s.State.Commit = m.state.Commit
	}
	switch {
	case s.IsBootstrapped != m.bootstrapped:
		return fmt.Errorf("bootstrapped: %v, want %v", s.IsBootstrapped, m.bootstrapped)
	case !reflect.DeepEqual(s.Snapshot, m.snapshot):
		return fmt.Errorf("snapshot %+v, want %+v", s.Snapshot, m.snapshot)
	case s.State != m.state:
		return fmt.Errorf("state %v, want %v (durable %d)", s.State, m.state, m.durable)
	case s.LastIndex != m.last() || s.FirstIndex > m.first || !lossy && s.FirstIndex != m.first:
		return fmt.Errorf("entries from %d to %d, want %d to %d", s.FirstIndex, s.LastIndex, m.first, m.last())
	}
	for _, e := range m.entries {
		isChange := slices.Contains(s.ChangeIndexes, e.Index)
		if s.Terms.At(e.Index) != e.Term || isChange != (e.Type() == raftmsg.EntryChange) {
			return fmt.Errorf("entry %d has term %d and is a change: %v; want term %d, type %d", e.Index, s.Terms.At(e.Index), isChange,
				e.Term, e.Type())
		}
	}
	return m.checkEntries(l, m.first, m.last()+1, math.MaxUint64)
}

// checkEntries reads the entries from low to before high, which must be there.
func (m *model) checkEntries(l *Log, low, high, bytesMax uint64) error {
	var want []raftmsg.Entry
	size := uint64(0)
	for _, e := range m.entries[low-m.first : high-m.first] {
		b := newBuilder()
		b.entry(&e)
		if size += uint64(len(b.body()) - itemHeaderLen); size > bytesMax && len(want) > 0 {
			break
		}
		want = append(want, e)
	}
	got, err := l.Entries(low, high, bytesMax)
	if err != nil || !slices.EqualFunc(got, want, sameEntry) {
		return fmt.Errorf("Entries from %d to %d up to %d bytes: %d entries, %v, want %d", low, high, bytesMax, len(got), err, len(want))
	}
	return nil
}

func sameEntry(a, b raftmsg.Entry) bool {
	return a.Index == b.Index && a.Term == b.Term && bytes.Equal(a.Data, b.Data)
}

// act is an operation on a log, and its effect on the model.
type act struct {
	name string
	run  func(l *Log) error
	note func(m *model)
}

// random chooses operations that Raft could ask for.
type random struct{ *rand.Rand }

func newRandom(seed uint64) *random { return &random{rand.New(rand.NewPCG(seed, 1))} }

func (r *random) next(m *model) act {
	state := m.state
	switch n := r.IntN(100); {
	case state.Term == 0 || n < 55:
		return r.saving(r.appending(m))
	case n < 70:
		return r.saving(Update{State: r.committing(m)})
	case n < 75:
		state.Term, state.Vote = state.Term+1, r.Uint64N(3)
		return r.saving(Update{State: state})
	case n < 84:
		return r.noting(m)
	case n < 95:
		return r.trimming(m)
	case n < 98:
		state.Commit = m.last() + 1 + r.Uint64N(5)
		return r.saving(Update{State: state, Snapshot: new(snapshotOf(state.Commit, state.Term))})
	}
	joined := r.IntN(2) == 0
	return act{"bootstrap", func(l *Log) error { return l.Bootstrap(joined) }, func(m *model) { m.bootstrapped = true }}
}

func snapshotOf(index, term uint64) raftmsg.Snapshot {
	return raftmsg.Snapshot{Index: index, Term: term, Members: raftmsg.Membership{Voters: []uint64{1}}}
}

func (r *random) saving(u Update) act {
	return act{"save", func(l *Log) error { return l.Save(u) }, func(m *model) { m.save(u) }}
}

// appending adds entries after those of the log, or replaces some that are not committed.
func (r *random) appending(m *model) Update {
	u := Update{State: r.committing(m)}
	from := m.last() + 1
	if uncommitted := m.last() - min(m.last(), max(u.State.Commit, m.first-1)); uncommitted > 0 && r.IntN(4) == 0 {
		from -= 1 + r.Uint64N(uncommitted)
		u.State.Term++
	}
	for i := range 1 + r.Uint64N(4) {
		u.Entries = append(u.Entries, r.entry(from+i, u.State.Term))
	}
	return u
}

func (r *random) entry(index, term uint64) raftmsg.Entry {
	kind := raftmsg.EntryCommand
	switch r.IntN(12) {
	case 0:
		kind = raftmsg.EntryChange
	case 1:
		kind = raftmsg.EntryEmpty
	}
	body := make([]byte, []int{0, 10, 100, 100, 100, 600, 3000, 20000}[r.IntN(8)])
	for i := range body {
		if i/700%2 == 0 { // some sectors are zero on purpose
			body[i] = byte(r.Uint32())
		}
	}
	return raftmsg.Entry{Index: index, Term: term, Data: raftmsg.EntryData(kind, r.Uint64(), r.Uint64N(3), body)}
}

func (r *random) committing(m *model) raftmsg.HardState {
	state := m.state
	state.Term = max(1, state.Term)
	if uncommitted := m.last() - min(m.last(), state.Commit); uncommitted > 0 {
		state.Commit += r.Uint64N(uncommitted + 1)
	}
	return state
}

func (r *random) noting(m *model) act {
	index := m.snapshot.Index
	if top := min(m.state.Commit, m.last()); top > index {
		index += 1 + r.Uint64N(top-index)
	}
	s := snapshotOf(index, m.state.Term)
	return act{"note", func(l *Log) error { return l.SaveSnapshot(s) }, func(m *model) {
		if index > m.snapshot.Index {
			m.snapshot, m.durable = s, m.state.Commit
		}
	}}
}

func (r *random) trimming(m *model) act {
	index := m.snapshot.Index - r.Uint64N(min(m.snapshot.Index, 5)+1)
	return act{"trim", func(l *Log) error { return l.Trim(index) }, func(m *model) {
		if n := min(index, m.last()) + 1; n > m.first {
			m.entries, m.first = m.entries[n-m.first:], n
		}
	}}
}

func openOn(t *testing.T, d *testDisk) *Log {
	t.Helper()
	l, err := Open(d.options())
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// TestModel compares the log with the model, through restarts.
func TestModel(t *testing.T) {
	for seed := range uint64(6) {
		r, m, d := newRandom(seed), newModel(), newDisk()
		d.cached, d.failsAtFirstWrite = seed == 1, seed == 2
		if seed > 3 {
			d.writer = new(diskWriter)
		}
		l := openOn(t, d)
		for step := range 2500 {
			if r.IntN(60) == 0 {
				if r.IntN(2) == 0 {
					if err := l.Close(); err != nil {
						t.Fatal(err)
					}
					l = openOn(t, d)
				} else { // killed: a state that waited for a record is lost
					l = openOn(t, d)
					m.adopt(l)
				}
			}
			a := r.next(m)
			if err := a.run(l); err != nil {
				t.Fatalf("seed %d, step %d: %s: %v", seed, step, a.name, err)
			}
			a.note(m)
			if step%7 == 0 {
				if err := m.check(l, false); err != nil {
					t.Fatalf("seed %d, step %d: after %s: %v", seed, step, a.name, err)
				}
				r.read(t, l, m)
			}
		}
		if n := len(d.segments()); n > 60 {
			t.Errorf("seed %d: %d segments are left", seed, n)
		}
	}
}

// read reads some entries under some limit.
func (r *random) read(t *testing.T, l *Log, m *model) {
	t.Helper()
	if len(m.entries) == 0 {
		return
	}
	low := m.first + r.Uint64N(uint64(len(m.entries)))
	high := low + 1 + r.Uint64N(m.last()-low+1)
	if err := m.checkEntries(l, low, high, []uint64{0, 100, 1000, 5000, 50000, math.MaxUint64}[r.IntN(6)]); err != nil {
		t.Fatal(err)
	}
	if got, err := l.Entries(m.last()+1, m.last()+9, 1000); len(got) > 0 || err != nil {
		t.Fatalf("entries after the last: %v, %v", got, err)
	}
}

// adopt copies the commit index, and the first index, from a log that may have lost them.
func (m *model) adopt(l *Log) {
	s := l.Summary()
	m.state.Commit, m.durable = s.State.Commit, s.State.Commit
	if back, err := l.Entries(s.FirstIndex, m.first, math.MaxUint64); err == nil && uint64(len(back)) == m.first-s.FirstIndex {
		m.first, m.entries = s.FirstIndex, append(back, m.entries...)
	}
}
