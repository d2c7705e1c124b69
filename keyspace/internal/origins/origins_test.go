package origins

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// disk is rows as a store has them.
type disk map[string][]byte

func (d disk) save(l *Log) {
	l.Save(func(name string) { delete(d, name) }, func(name string, value []byte) { d[name] = slices.Clone(value) })
}

func (d disk) load(last uint64) *Log {
	names := slices.Sorted(maps.Keys(d))
	values := make([][]byte, len(names))
	for i, name := range names {
		values[i] = d[name]
	}
	return Load(names, values, last)
}

// TestAgreesWithASlice makes revisions by clients that take turns in many ways. It restarts, goes
// back to earlier revisions, as a restored backup does, skips some, and compacts. Every answer must
// equal that of a slice. Only the origins of compacted revisions may be unknown.
func TestAgreesWithASlice(t *testing.T) {
	for seed := range uint64(5) {
		r := rand.New(rand.NewPCG(seed, 1))
		clients := 1 + r.IntN(400)
		made := []Origin{{}} // by revision
		l, stored, compacted := &Log{}, disk{}, uint64(0)
		now := Origin{UnixSecond: 1e9}
		for range 25 {
			for range 1 + r.IntN(10_000) {
				if r.IntN(4) > 0 {
					now.ClientName, now.NodeName = fmt.Sprint("client-", r.IntN(clients)), fmt.Sprint("ams-", r.IntN(3))
				}
				if r.IntN(1000) == 0 {
					now.UnixSecond += r.Int64N(100)
				}
				l.Record(uint64(len(made)), now.UnixSecond, []byte(now.ClientName), now.NodeName, compacted)
				made = append(made, now)
				if r.IntN(100) == 0 {
					stored.save(l)
				}
			}
			stored.save(l)
			switch r.IntN(5) {
			case 0:
				l = stored.load(uint64(len(made) - 1))
			case 1:
				made = made[:len(made)-r.IntN(min(len(made)-int(compacted)-1, 10_000)+1)]
				l = stored.load(uint64(len(made) - 1))
			case 2:
				gone := len(made)
				made = append(made, make([]Origin, 1+r.IntN(100))...)
				for i := gone; i < len(made); i++ {
					made[i].UnixSecond = -1 // there is no such revision
				}
				compacted = uint64(len(made) - 1)
			case 3:
				compacted = max(compacted, r.Uint64N(uint64(len(made))))
			}
			read := l.Read()
			for range 25 {
				rev := 1 + r.IntN(len(made)-1)
				if r.IntN(2) == 0 {
					rev = max(1, len(made)-1-r.IntN(50))
				}
				got, want := read.At(uint64(rev)), made[rev]
				if want.UnixSecond >= 0 && got != want && (got != Origin{} || uint64(rev) >= compacted) {
					t.Fatalf("seed %d: revision %d of %d, compacted %d: %+v, want %+v", seed, rev, len(made)-1, compacted, got, want)
				}
			}
		}
		for second := int64(1e9) - 1; second < now.UnixSecond+2; second += 1 + r.Int64N(200) {
			want := 0
			for rev, o := range made {
				if o.UnixSecond > 0 && o.UnixSecond <= second {
					want = rev
				}
			}
			if got := l.Until(second); got != uint64(want) && made[got].UnixSecond >= 0 && (got > 0 || uint64(want) >= compacted) {
				t.Fatalf("seed %d: until second %d revision %d was made, want %d", seed, second, got, want)
			}
		}
		if l.totalBytes > retainedBytes+2*len(made) {
			t.Errorf("seed %d: %d revisions take %d bytes", seed, len(made), l.totalBytes)
		}
	}
}

// TestOldGroupsAreDropped: when a long history is compacted, only its last groups stay. The rows of
// the others are dropped too.
func TestOldGroupsAreDropped(t *testing.T) {
	const revisions = 3 << 20
	l, stored := &Log{}, disk{}
	for rev := uint64(1); rev <= revisions; rev++ {
		l.Record(rev, 1e9, []byte{'a' + byte(rev%20)}, "", rev/2)
		if rev%1000 == 0 {
			stored.save(l)
		}
	}
	stored.save(l)
	read := l.Read()
	if got := read.At(revisions / 2); got.ClientName == "" || l.totalBytes > revisions*6/10 || read.At(1) != (Origin{}) {
		t.Errorf("%d bytes are left; the oldest revision that can be read is by %q, the first by %q",
			l.totalBytes, got.ClientName, read.At(1).ClientName)
	}
	for rev := uint64(revisions + 1); rev < revisions+10_000; rev++ {
		l.Record(rev, 1e9, []byte{'a' + byte(rev%20)}, "", revisions)
	}
	stored.save(l)
	size := 0
	for _, value := range stored {
		size += len(value)
	}
	if l.totalBytes < retainedBytes-groupBytes || l.totalBytes > retainedBytes+groupBytes || size != l.totalBytes {
		t.Errorf("%d bytes are left, and %d in rows, want about %d", l.totalBytes, size, retainedBytes)
	}
}

// TestSameBytes: the bytes do not depend on how often rows are stored, nor on restarts.
func TestSameBytes(t *testing.T) {
	var first disk
	for _, every := range []int{1, 7, 5000} {
		r := rand.New(rand.NewPCG(5, 5))
		l, stored, second := &Log{}, disk{}, int64(5)
		for rev := 1; rev <= 30_000; rev++ {
			second += int64(r.IntN(300) / 299)
			l.Record(uint64(rev), second, fmt.Append(nil, r.IntN(300)), "n", 0)
			if rev%every == 0 {
				stored.save(l)
			}
			if rev%5000 == 0 && every == 7 {
				stored.save(l)
				l = stored.load(uint64(rev))
			}
		}
		stored.save(l)
		if first == nil {
			first = stored
		}
		if !maps.EqualFunc(first, stored, slices.Equal) {
			t.Errorf("stored every %d revisions, %d rows are not the %d of before", every, len(stored), len(first))
		}
	}
}

func TestLongNamesAreTruncated(t *testing.T) {
	long := strings.Repeat("n", TextMax-1)
	for text, want := range map[string]string{
		"": "", long + "o": long + "o", long + "op": long + "o", long + "é": long, long + "\x80\x80\x80\x80\x80": long[:TextMax-2],
	} {
		l := &Log{}
		l.Record(1, 1, []byte(text), text, 0)
		l.Record(2, 1, []byte(text), text, 0)
		read := l.Read()
		if got := read.At(2); got != (Origin{want, want, 1}) {
			t.Errorf("%q became %+v", text, got)
		}
	}
}

func TestDamagedRowsAreNotKnown(t *testing.T) {
	l, stored := &Log{}, disk{}
	for rev := uint64(1); rev <= 20_000; rev++ {
		l.Record(rev, 1e9, fmt.Append(nil, rev%50), "n", 0)
	}
	stored.save(l)
	whole := len(l.groups)
	delete(stored, slices.Sorted(maps.Keys(stored))[1]) // of the first group
	last := slices.Max(slices.Collect(maps.Keys(stored)))
	stored[last] = append(stored[last], codeNew)
	l = stored.load(20_000)
	l.Record(20_001, 1e9, []byte("new"), "n", 0)
	read := l.Read()
	if read.At(5000) != (Origin{}) || read.At(20_000) != (Origin{}) || read.At(20_001).ClientName != "new" ||
		read.At(l.groups[1].firstRev).ClientName == "" || whole < 3 {
		t.Errorf("of %d groups: 5000 is by %+v, 20000 by %+v, 20001 by %+v", whole, read.At(5000), read.At(20_000), read.At(20_001))
	}
}

// FuzzGroup reads anything as rows, and goes on with them.
func FuzzGroup(f *testing.F) {
	l, stored := &Log{}, disk{}
	for rev := uint64(1); rev <= 300; rev++ {
		l.Record(rev, int64(rev/10), fmt.Append(nil, rev%250/3), "n", 0)
	}
	stored.save(l)
	f.Add(stored[rowName(1, 0)], uint64(100))
	f.Fuzz(func(t *testing.T, data []byte, last uint64) {
		last = min(last, 1<<62)
		l := Load([]string{rowName(1, 0)}, [][]byte{data}, last)
		l.Record(last+1, 1<<40, []byte("next"), "n", 0)
		read := l.Read()
		if got := read.At(last + 1); got != (Origin{"next", "n", 1 << 40}) {
			t.Errorf("the next revision is by %+v", got)
		}
		read.At(last)
	})
}

func BenchmarkNote(b *testing.B) {
	for _, clients := range []int{1, 50} {
		b.Run(fmt.Sprint(clients), func(b *testing.B) {
			var names [][]byte
			for i := range clients {
				names = append(names, fmt.Append(nil, "client-", i))
			}
			l := &Log{}
			for i := range b.N {
				l.Record(uint64(i+1), 1e9, names[i%clients], "ams-1", 0)
			}
			b.ReportMetric(float64(l.totalBytes)/float64(b.N), "B/rev")
		})
	}
}
