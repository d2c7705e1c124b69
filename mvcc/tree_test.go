package mvcc

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unsafe"
)

func TestTreeAgreesWithSortedList(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	ki := newIndex(1, &Options{UseGoHeap: true})
	defer ki.release()
	tree := ki.ensureSpace(1).orderedKeys
	var names []string
	refs := map[string]uint32{}
	prefixes := []string{"", "a", "a\x00", "user:", strings.Repeat("long", longKeyMin/4)}
	anyName := func() string {
		name := fmt.Sprint(prefixes[random.IntN(len(prefixes))], random.IntN(10000))
		return name[:len(name)-random.IntN(2)]
	}
	newCell := func(name string) uint32 {
		refs[name], _ = ki.newCell(1, []byte(name))
		return refs[name]
	}
	removeAt := func(at int) {
		ki.freeCell(refs[names[at]])
		names = slices.Delete(names, at, at+1)
	}
	check := func(from string, count int) {
		t.Helper()
		var got []string
		tree.ascend([]byte(from), func(ref uint32) bool {
			got = append(got, string(tree.key(ref)))
			return len(got) < count
		})
		at, _ := slices.BinarySearch(names, from)
		if want := names[at:min(at+count, len(names))]; !slices.Equal(got, want) || tree.keyCount != len(names) {
			t.Fatalf("from %.20q in %d keys: got %.20q, want %.20q of %d", from, tree.keyCount, got, want, len(names))
		}
		if leaves := leavesOf(tree).Len(); leaves > max(1, len(names)/leafKeysMin) {
			t.Fatalf("%d keys take %d leaves", len(names), leaves)
		}
	}
	for i := range 1000 {
		names = append(names, fmt.Sprintf("user:%04d", i))
		tree.insertLast(newCell(names[i]))
	}
	for _, insertPercent := range []int{80, 10, 90, 50, 0} {
		for range 5000 {
			name := anyName()
			at, found := slices.BinarySearch(names, name)
			switch {
			case found:
				old := refs[name]
				tree.replace(old, newCell(name))
				ki.freeCell(old)
			case random.IntN(100) < insertPercent:
				names = slices.Insert(names, at, name)
				tree.insert(newCell(name))
			case at < len(names):
				tree.remove(refs[names[at]])
				removeAt(at)
			case len(names) > 0:
				if got := tree.takeMin(); got != refs[names[0]] {
					t.Fatalf("takeMin() = %d, want %d", got, refs[names[0]])
				}
				removeAt(0)
			}
			check(anyName(), 3)
		}
		check("", len(names)+1)
	}
	for ; len(names) > 0; removeAt(0) {
		tree.takeMin()
	}
	if check("", 1); tree.takeMin() != 0 {
		t.Error("an empty tree has a smallest key")
	}
}

func TestTreeTakesWhatIsCounted(t *testing.T) {
	const keys, boundBytes = 50_000, 64
	for name, key := range map[string]func(i int) []byte{
		"in order":  func(i int) []byte { return fmt.Appendf(nil, "user:%08d", i) },
		"at random": func(i int) []byte { return fmt.Appendf(nil, "user:%x", splitMix(uint64(i))) },
	} {
		ki := newIndex(1, &Options{UseGoHeap: true})
		tree := newTree(&ki.indexMemory, ki.btreeFreeList)
		for i := range keys {
			ref, _ := ki.newCell(1, key(i))
			tree.insert(ref)
		}
		got := float64(leavesOf(tree).Len()*(int(unsafe.Sizeof(keyLeaf{}))+boundBytes)) / keys
		if math.Abs(got-treeBytes) > 1 {
			t.Errorf("%s: a key takes %.1f bytes, and counts for %d", name, got, treeBytes)
		}
	}
}
