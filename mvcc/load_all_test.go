package mvcc

import (
	"maps"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
)

func TestLoadAllLeavesOutOnlyWhatIsGone(t *testing.T) {
	s := newStore(t)
	want := map[string]string{}
	for i, key := range []string{"large", "inline", "patched", "gone", "huge"} {
		want[key] = strings.Repeat(key[:1], []int{inlineMax + 1, inlineMax, 8000, 500, 100_000}[i])
		apply(t, s, put(key, want[key]))
	}
	apply(t, s, func(tx *Tx) {
		tx.Patch(1, []byte("patched"), KeyAttrs{Type: String}, []byte(want["patched"]), 0, []byte("!"))
	})
	want["patched"] = "!" + want["patched"][1:]
	s.Offload(1<<40, 100)
	var items []Item
	names := map[KeyHandle]string{}
	for _, key := range []string{"huge", "gone", "inline", "patched", "large"} {
		it, _ := s.View().Lookup(1, []byte(key))
		if !it.ValueOnDisk {
			t.Fatalf("%s is in memory", key)
		}
		items, names[it.KeyHandle] = append(items, it), key
	}
	if err := pebbleOf(s.db).Delete(appendRowKey(nil, 'v', items[1].valueRowRev), pebble.NoSync); err != nil {
		t.Fatal(err)
	}
	delete(want, "gone")
	got := map[string]string{}
	for _, l := range s.LoadAll(items) {
		got[names[l.KeyHandle]] = string(l.Value)
	}
	if !maps.Equal(got, want) {
		t.Errorf("loaded %.20q, want %.20q", got, want)
	}
}
