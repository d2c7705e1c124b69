package mvcc

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// stagedKeyHistory fills a staged key in several parts, moves it to its destination and changes it
// there. It returns everything that readers and the disk show meanwhile.
func stagedKeyHistory(t *testing.T, seed uint64, quick bool) (shown []string) {
	rng := rand.New(rand.NewPCG(seed, 32))
	s, o := openChunked(t, 8, 3)
	defer func() { s.Close() }()
	typ, staged, key, pos := []Type{List, Hash, ZSet, Stream}[seed%4], []byte("draft"), []byte("key"), uint64(100)
	edits := func(tx *Tx, ks KeyspaceID, key []byte, quick bool) {
		it, _ := tx.Lookup(ks, key)
		list := make([]ElementEdit, rng.IntN(60))
		for i := range list {
			score := ScoreBytes(float64(rng.IntN(5)))
			pos += uint64(min(rng.IntN(30), 1)) // some positions occur twice
			list[i] = ElementEdit{Kind: EditPut, OrderKey: pos, Name: fmt.Append(nil, pos), Value: score[:]}
			if rng.IntN(40) == 0 {
				list[i].Kind, list[i].OrderKey, list[i].Name = EditRemove, pos-3, fmt.Append(nil, pos-3)
			} else if typ == Hash {
				list[i].DeadlineMillis = rng.Int64N(3)
			}
		}
		if quick {
			list = tx.FillStaged(&it, list)
		}
		for i := range list {
			tx.Edit(&it, &list[i])
		}
	}
	disturb := func() {
		switch rng.IntN(5) {
		case 0:
			if main := s.compactedRev + 1 + rng.Uint64N(3); main <= s.Revision() {
				compact(t, s, main)
			}
		case 1:
			err := s.Close()
			if s, _ = Open(o); err != nil || s == nil {
				t.Fatal(err)
			}
		}
		for main := s.compactedRev; main <= s.Revision(); main++ {
			if it, ok := must2(s.At(main)).Lookup(1, key); ok {
				c, _ := must2(s.At(main)).HistoricalCollection(it)
				shown = append(shown, fmt.Sprint(main, it.ModRev, it.Version, c.ExpiringCount, c.secondaryTree().Len(),
					s.View().ChangesBefore(it, it.ModRev), text(c)))
			}
		}
		reader := ChangeReader{Store: s}
		_, err := reader.Read(EndOf(s.compactedRev), 1<<20, 1<<30, func(l *FeedChange) error {
			shown = append(shown, fmt.Sprint(l.Rev, l.Kind, l.Database, string(l.Key), l.ExistedBefore, string(l.Element.Name)))
			return nil
		})
		shown = append(shown, fmt.Sprint(s.chainHash, err))
	}
	apply(t, s, func(tx *Tx) { tx.Make(StagingSpace, staged, KeyAttrs{Type: typ}) })
	for range 6 {
		apply(t, s, func(tx *Tx) { edits(tx, StagingSpace, staged, quick) })
		disturb()
	}
	apply(t, s, func(tx *Tx) { tx.Move(StagingSpace, staged, 1, key, KeyAttrs{Type: typ}) })
	for range 3 {
		disturb()
		apply(t, s, func(tx *Tx) { edits(tx, 1, key, false) })
	}
	compact(t, s, apply(t, s, put("other", "1")))
	shown = append(shown, rows(t, s))
	apply(t, s, del("key"))
	compact(t, s, apply(t, s, put("other", "2")))
	return append(shown, rows(t, s))
}

// Readers and the disk cannot tell FillStaged from single edits, no matter when the store is
// compacted or restarted.
func TestFillStagedEqualsEdits(t *testing.T) {
	seeds := uint64(60)
	if testing.Short() {
		seeds = 12
	}
	for seed := range seeds {
		got, want := stagedKeyHistory(t, seed, true), stagedKeyHistory(t, seed, false)
		for i := range want {
			if i == len(got) || got[i] != want[i] {
				t.Fatalf("seed %d: %.300q, want %.300s", seed, got[i:min(i+1, len(got))], want[i])
			}
		}
	}
}

func TestStagedKeyHasNoHistory(t *testing.T) {
	s, list := newStore(t), make([]ElementEdit, 1000)
	for i := range list {
		list[i] = ElementEdit{Kind: EditPut, OrderKey: uint64(i), Name: fmt.Append(nil, i)}
	}
	for _, typ := range []Type{List, Set} {
		apply(t, s, func(tx *Tx) {
			it := tx.Make(StagingSpace, []byte{byte(typ)}, KeyAttrs{Type: typ})
			tx.Edit(&it, &tx.FillStaged(&it, list)[0])
		})
	}
	if n := s.History().VersionCount; n != 2 {
		t.Errorf("%d versions are kept, want one for each part", n)
	}
}
