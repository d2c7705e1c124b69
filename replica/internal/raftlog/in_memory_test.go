package raftlog

import (
	"bytes"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/redoubt-db/redoubt/internal/buffers"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

func openInMemory(t *testing.T, dir string) *Log {
	t.Helper()
	l, err := Open(Options{Dir: dir, NodeID: 7, DeferSyncs: true})
	if err == nil {
		l, err = l.MoveToMemory(raftmsg.Snapshot{})
	}
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestLogInMemoryAgainstSlice(t *testing.T) {
	l, rnd := openInMemory(t, t.TempDir()), rand.New(rand.NewPCG(1, 2))
	var want []raftmsg.Entry
	var pool buffers.Pool
	first, state := uint64(1), raftmsg.HardState{Term: 1}
	for step := range 500 {
		u, count := Update{State: state}, rnd.IntN(len(want)+1)
		switch rnd.IntN(20) {
		case 0:
			first, want = first+uint64(len(want))+5, nil
			u.Snapshot = &raftmsg.Snapshot{Index: first - 1, Term: 1}
		case 1, 2, 3:
			first, want = first+uint64(count), want[count:]
			if err := l.Trim(first - 1); err != nil {
				t.Fatal(err)
			}
		case 4:
			want = want[:count]
		}
		body := bytes.Repeat([]byte{byte(step)}, []int{0, 9, backlogBlockBytes / 3, backlogBlockBytes + 1}[rnd.IntN(4)])
		e := raftmsg.Entry{Term: 1, Index: first + uint64(len(want)), Data: raftmsg.EntryData(raftmsg.EntryEmpty, 0, 0, body)}
		buffer, data := pool.Get(len(e.Data)), slices.Clone(e.Data)
		if buffer != nil {
			data = append(buffer.Bytes[:0], data...)
		}
		want, u.Entries = append(want, e), []raftmsg.Entry{{Term: e.Term, Index: e.Index, Data: data, Buffer: buffer}}
		if err := l.Save(u); err != nil {
			t.Fatal(err)
		}
		buffer.Release()
		got, err := l.Entries(first, math.MaxUint64, math.MaxUint64)
		if err != nil || !slices.EqualFunc(got, want, func(a, b raftmsg.Entry) bool {
			return a.Index == b.Index && a.Term == b.Term && bytes.Equal(a.Data, b.Data)
		}) {
			t.Fatalf("step %d: %d entries differ from the %d that were saved: %v", step, len(got), len(want), err)
		}
	}
}

func TestLogInMemoryKnowsWhatItHasLost(t *testing.T) {
	dir := t.TempDir()
	entry := []raftmsg.Entry{{Term: 3, Index: 1}}
	for _, step := range []struct {
		updates  []Update
		state    raftmsg.HardState
		lostTerm uint64
	}{
		{[]Update{{State: raftmsg.HardState{Term: 2, Vote: 5}}}, raftmsg.HardState{Term: 2, Vote: 5}, 0},
		{[]Update{{State: raftmsg.HardState{Term: 3, Vote: 5, Commit: 1}, Entries: entry}}, raftmsg.HardState{Term: 4}, 3},
		{nil, raftmsg.HardState{Term: 4}, 3},
		{[]Update{{State: raftmsg.HardState{Term: 4, Vote: 6}}}, raftmsg.HardState{Term: 4, Vote: 6}, 3},
		{[]Update{{State: raftmsg.HardState{Term: 5}, Entries: entry}, {State: raftmsg.HardState{Term: 6}}}, raftmsg.HardState{Term: 7}, 6},
	} {
		l := openInMemory(t, dir)
		for _, u := range step.updates {
			if err := l.Save(u); err != nil {
				t.Fatal(err)
			}
		}
		l = openInMemory(t, dir)
		if s := l.Summary(); s.State != step.state || s.LastIndex != 0 || l.LostTerm() != step.lostTerm {
			t.Fatalf("after %+v: %+v with the lost term %d, want %+v and %d", step.updates, s, l.LostTerm(), step.state, step.lostTerm)
		}
	}
}
