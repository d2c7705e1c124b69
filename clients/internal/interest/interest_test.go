package interest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// slow is the model for Keys: for each client, the keys that it caches.
type slow map[CacheID]map[string]bool

func (s slow) take(key string) (by []CacheID) {
	for c, keys := range s {
		if keys[key] {
			by = append(by, c)
			delete(keys, key)
		}
	}
	slices.Sort(by)
	return by
}

// TestKeysLikeModel has random clients come, read, write and leave.
func TestKeysLikeModel(t *testing.T) {
	for seed := range uint64(50) {
		rng := rand.New(rand.NewPCG(1, seed))
		var keys TrackedKeys
		model := slow{}
		next := CacheID(0)
		someone := func() CacheID { return CacheID(rng.Uint64N(uint64(next) + 2)) } // perhaps one that has left, or is yet to come
		for step := range 3000 {
			key := fmt.Sprint("k", rng.IntN(60))
			switch n := rng.IntN(100); {
			case n < 4:
				next++
				keys.Join(next)
				model[next] = map[string]bool{}
			case n < 7:
				c := someone()
				keys.Leave(c)
				delete(model, c)
			case n < 8:
				keys.Clear()
				for c := range model {
					model[c] = map[string]bool{}
				}
			case n < 60:
				c := someone()
				keys.Add(c, []byte(key))
				if model[c] != nil {
					model[c][key] = true
				}
			case n < 69 && keys.Len() > 0:
				dropped, by := keys.Drop()
				if want := model.take(dropped); !slices.Equal(by, want) {
					t.Fatalf("seed %d, step %d: Drop gave %s with %v, want %v", seed, step, dropped, by, want)
				}
			default:
				if got, want := keys.Take([]byte(key)), model.take(key); !slices.Equal(got, want) {
					t.Fatalf("seed %d, step %d: Take(%s) = %v, want %v", seed, step, key, got, want)
				}
			}
			checkKeys(t, &keys, model)
		}
	}
}

// checkKeys checks the structure's invariants. It may still have clients that have left, but no key
// that was never read.
func checkKeys(t *testing.T, k *TrackedKeys, model slow) {
	t.Helper()
	items := 0
	for i, h := range k.entries {
		items += len(h.clients)
		if k.indexByKey[h.key] != i || !slices.IsSorted(h.clients) {
			t.Fatalf("%s is at %d with %v, and its place is %d", h.key, i, h.clients, k.indexByKey[h.key])
		}
	}
	cached := 0
	for _, keys := range model {
		cached += len(keys)
	}
	if len(k.indexByKey) != len(k.entries) || items != k.Items() || cached > items {
		t.Fatalf("%d keys at %d places; %d items, counted %d; clients keep %d", len(k.entries), len(k.indexByKey), items, k.Items(), cached)
	}
}

// TestKeysForgetClients: a client that has left soon uses no memory, even if its keys never change.
func TestKeysForgetClients(t *testing.T) {
	var keys TrackedKeys
	keys.Join(1)
	for c := CacheID(2); c < 200; c++ {
		keys.Join(c)
		for i := range 50 {
			keys.Add(c, fmt.Append(nil, i))
		}
		keys.Leave(c)
	}
	if keys.Items() > 4*50 {
		t.Errorf("%d items are left of clients that have gone", keys.Items())
	}
	keys.Leave(1)
	if keys.Len() != 0 || keys.Items() != 0 {
		t.Errorf("%d keys with %d items are left, and no client", keys.Len(), keys.Items())
	}
}

// TestPrefixesLikeModel compares the notifications with the results of HasPrefix.
func TestPrefixesLikeModel(t *testing.T) {
	type listening struct {
		c      CacheID
		prefix string
	}
	prefixes := strings.Split(",a,ab,abc,b,ba,cc", ",")
	for seed := range uint64(50) {
		rng := rand.New(rand.NewPCG(2, seed))
		var p TrackedPrefixes
		model := map[listening]bool{}
		for range 100 {
			l := listening{CacheID(1 + rng.IntN(4)), prefixes[rng.IntN(len(prefixes))]}
			if rng.IntN(3) == 0 {
				p.Remove(l.c, l.prefix)
				delete(model, l)
			} else {
				p.Add(l.c, l.prefix)
				model[l] = true
			}
			want := map[string]int{}
			changers := map[string]map[CacheID]bool{}
			for range rng.IntN(6) {
				key := strings.Repeat(string(rune('a'+rng.IntN(3))), 1+rng.IntN(2)) + string(rune('a'+rng.IntN(3)))
				by := CacheID(rng.IntN(3))
				p.Change([]byte(key), by)
				if changers[key] == nil {
					changers[key] = map[CacheID]bool{}
				}
				changers[key][by] = true
			}
			for key, by := range changers {
				only := CacheID(0)
				for c := range by {
					if only = c; len(by) > 1 {
						only = 0
					}
				}
				for l := range model {
					if strings.HasPrefix(key, l.prefix) {
						want[fmt.Sprint(l.c, key, only)]++
					}
				}
			}
			got := map[string]int{}
			p.Take(func(clients []CacheID, keys []ChangedKey) {
				for _, c := range clients {
					for _, k := range keys {
						got[fmt.Sprint(c, k.Key, k.ChangedBy)]++
					}
				}
			})
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Fatalf("seed %d: with %v the clients hear %v, want %v", seed, model, got, want)
			}
		}
	}
}

func TestOverlap(t *testing.T) {
	for _, test := range []struct {
		prefix, others, want string
	}{
		{"FOO", "FOOBAR", "FOOBAR"}, {"FOOBAR", "BAR FOO", "FOO"}, {"FO", "BAR", ""}, {"", "a", "a"}, {"a", "a", "a"},
	} {
		if got, found := Overlap(test.prefix, strings.Fields(test.others)); got != test.want || found != (test.want != "") {
			t.Errorf("Overlap(%q, %s) = %q, %t, want %q", test.prefix, test.others, got, found, test.want)
		}
	}
}

// TestOverlapsAgainstAllPairs compares the fast searches for overlaps with a comparison of all
// pairs.
func TestOverlapsAgainstAllPairs(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		list := make([]string, rng.IntN(7))
		for i := range list {
			list[i] = strconv.FormatInt(rng.Int64N(81)+81, 3)[1:][:rng.IntN(5)]
		}
		var all ClientCaches[int]
		own, marked := all.Join(1), Overlapping(list)
		for i, prefix := range list {
			if _, want := Overlap(prefix, slices.Concat(list[:i], list[i+1:])); marked[prefix] != want {
				t.Fatalf("%q overlaps in %q: %v, want %v", prefix, list, !want, want)
			}
			want, overlaps := Overlap(prefix, own.Prefixes())
			if got, found := own.Overlap(prefix); got != want || found != overlaps {
				t.Fatalf("%q overlaps with %q of %q, want %q", prefix, got, own.Prefixes(), want)
			}
			if !overlaps || prefix == "" {
				all.Set(own, true, false, []string{prefix})
			}
		}
	}
}
