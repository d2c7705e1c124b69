package archive

import (
	"errors"
	"strings"
	"testing"
)

// withCopy returns a backup in which a copy of the group, which writes less, continues from 15.
func withCopy(original string) (objects []backupObject, last Point) {
	first, last := Point{22_000, 16, 16}, Point{42_000, 17, 17}
	return append(objectsOf(original), backupObject{from: at(15), to: first}, backupObject{from: first, to: last}), last
}

func TestBranchesOfOneHistory(t *testing.T) {
	for _, objects := range []string{
		"", "10", "10 10-15 15 15-20", "10 10-15 15-20 15-22 22-27", "10 10-15 10-20 10-25 20", "10 10-15 30 30-35",
	} {
		if newCatalog(objectsOf(objects)).hasRivalHistories() {
			t.Errorf("%s has rival histories", objects)
		}
	}
	// Release 0.4.0 started over after its disk was rolled back. The newest state is the right one.
	base, next := Point{30_000, 12, 12}, Point{35_000, 13, 13}
	objects := append(objectsOf("10 10-15 15-20"), backupObject{isBase: true, to: base}, backupObject{from: base, to: next})
	if newCatalog(objects).hasRivalHistories() {
		t.Error("a history that has replaced another one is its rival")
	}
}

func TestRestoreChoosesBetweenHistories(t *testing.T) {
	objects, endOfCopy := withCopy("10 10-15 15-20 20-25")
	c := newCatalog(objects)
	if _, err := c.chooseHistory(""); err == nil || strings.Count(err.Error(), "\n  history ") != 2 {
		t.Fatalf("without a choice: %v", err)
	}
	if _, err := c.chooseHistory("unknown"); err == nil {
		t.Error("an unknown history is accepted")
	}
	list := c.histories()
	objects, _ = withCopy("10 10-15 15-20 20-25 25-50 50")
	grown := newCatalog(objects)
	for i, want := range []Point{at(50), endOfCopy} {
		chosen, err := grown.chooseHistory(list[i].ID)
		if err != nil {
			t.Fatal(err)
		}
		if plan, err := chosen.plan(RestoreTarget{}); err != nil || plan[len(plan)-1].to != want {
			t.Errorf("%s is restored from %s, %v; want %s", list[i], textOf(plan), err, want)
		}
	}
}

func TestVerify(t *testing.T) {
	for _, c := range []struct {
		objects string
		base    int64
		err     error
	}{
		{"10 10-15 15 15-20", at(15).Time, nil},
		{"10 10-15 15-20", at(10).Time, nil},
		{"10 10-15 15", 0, nil},
		{"15-20", 0, nil},
		{"", 0, nil},
		{"15 15-20 99", at(15).Time, errNewerObjects},
	} {
		base, _, err := storeWith(t, c.objects).verify(t.Context(), at(20), at(15).Time, func() int64 { return at(21).Time })
		if base.Time != c.base || !errors.Is(err, c.err) {
			t.Errorf("%q: verify = %d, %v; want %d, %v", c.objects, base.Time, err, c.base, c.err)
		}
	}
}
