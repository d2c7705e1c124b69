package shards

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/internal/slot"
)

func TestPlan(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, c := range []struct {
		shards, leaving int
		hot             int64 // bytes of one slot
	}{{3, -1, 0}, {10, -1, 0}, {333, -1, 0}, {4, 1, 0}, {3, -1, 1 << 40}} {
		sizes := make([]SlotSize, slot.Whole+1)
		for n := range sizes {
			sizes[n].Bytes = 5000 + rng.Int64N(2000)
		}
		sizes[7].Bytes += c.hot
		list := make([]shardPlan, c.shards)
		list[0].slots = slot.Range(0, slot.Count-1)
		for round := range 3 {
			if round == 1 && c.leaving > 0 {
				list[c.leaving].isLeaving = true
			}
			plan(list, sizes, round != 1)
			var moved slot.Set
			lo, hi, count := int64(math.MaxInt64), int64(0), 0
			for _, h := range list {
				if moved = moved.With(h.incomingSlots); !h.isLeaving {
					lo, hi = min(lo, h.weightBytes), max(hi, h.weightBytes)
				}
			}
			for i, h := range list {
				if list[i] = (shardPlan{slots: h.slots.Without(moved).With(h.incomingSlots), isLeaving: h.isLeaving}); !h.isLeaving {
					count += list[i].slots.Len()
				}
			}
			if count != slot.Count || c.hot == 0 && hi > lo+lo/10 || round == 2 && moved.Len() > c.shards {
				t.Errorf("%+v, round %d: %d slots, %d to %d bytes a shard, %d slots move", c, round, count, lo, hi, moved.Len())
			}
		}
	}
}

func TestPlanCountsWholeDatabases(t *testing.T) {
	for whole, want := range map[int64]int{0: slot.Count / 3, slot.Count * slotWeight / 8: slot.Count * 3 / 8, 1 << 40: slot.Count / 2} {
		sizes, list := make([]SlotSize, slot.Whole+1), make([]shardPlan, 3)
		sizes[slot.Whole].Bytes, list[0].slots = whole, slot.Range(0, slot.Count-1)
		plan(list, sizes, true)
		for _, h := range list[1:] {
			if got := h.incomingSlots; got.Len() != want || strings.Contains(got.String(), ",") {
				t.Errorf("with %d bytes in whole databases, a shard gets %.50s, want a range of %d slots", whole, got, want)
			}
		}
	}
}
