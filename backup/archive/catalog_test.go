package archive

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/redoubt-db/redoubt/backup/internal/compress"
	"github.com/redoubt-db/redoubt/internal/objectstore"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/sm"
)

// at returns the point in the middle of second n, with revision n.
func at(n int) Point { return Point{int64(n)*1000 + 500, uint64(n), uint64(n)} }

// objectsOf reads "10" as a base, and "10-15" as an increment.
func objectsOf(text string) (list []backupObject) {
	for word := range strings.FieldsSeq(text) {
		var from, to int
		if n, _ := fmt.Sscanf(word, "%d-%d", &from, &to); n == 1 {
			list = append(list, backupObject{isBase: true, to: at(from)})
		} else {
			list = append(list, backupObject{from: at(from), to: at(to)})
		}
	}
	return list
}

func textOf(list []*backupObject) string {
	var words []string
	for _, o := range list {
		words = append(words, strings.TrimPrefix(fmt.Sprintf("%d-%d", o.from.Revision, o.to.Revision), "0-"))
	}
	return strings.Join(words, " ")
}

func TestPlan(t *testing.T) {
	second := func(n int64) RestoreTarget { return RestoreTarget{Time: time.Unix(n, 0)} }
	for _, c := range []struct {
		objects string
		target  RestoreTarget
		want    string // empty if it is refused
		gaps    int
	}{
		{"10 10-15 15-20", RestoreTarget{}, "10 10-15 15-20", 0},
		{"10 10-15 15 15-20", RestoreTarget{}, "15 15-20", 0},
		{"10 10-15 15-20 15-22 20 22-27", RestoreTarget{}, "10 10-15 15-22 22-27", 0}, // two leaders
		{"10 10-15 15-20", RestoreTarget{Revision: 10}, "10", 0},
		{"10 10-15 15-20", RestoreTarget{Revision: 15}, "10 10-15", 0},
		{"10 10-15 15-20", RestoreTarget{Revision: 16}, "10 10-15 15-20", 0},
		{"10 10-15 15-20", RestoreTarget{Revision: 9}, "", 0},
		{"10 10-15 15-20", RestoreTarget{Revision: 21}, "", 0},
		{"10 10-15 15-20", second(9), "", 0},
		{"10 10-15 15-20", second(10), "10 10-15", 0},
		{"10 10-15 15-20", second(15), "10 10-15 15-20", 0},
		{"10 10-15 15-20", second(20), "10 10-15 15-20", 0}, // as --list shows it
		{"10 10-15 15-20", second(21), "", 0},
		{"10 10-15 20-25", RestoreTarget{}, "", 1}, // not silently an older state
		{"10 10-15 20-25", RestoreTarget{Revision: 15}, "10 10-15", 1},
		{"10 10-15 20-25 25 25-30", second(22), "", 1},
		{"10 10-15 20-25 25 25-30", RestoreTarget{}, "25 25-30", 1},
		{"10-15 15-20", RestoreTarget{}, "", 1},
		{"10-15 15-20 20", RestoreTarget{Revision: 17}, "", 1},
	} {
		catalog := newCatalog(objectsOf(c.objects))
		plan, err := catalog.plan(c.target)
		if got := textOf(plan); got != c.want || (err != nil) != (c.want == "") || len(catalog.gaps()) != c.gaps {
			t.Errorf("%s to %+v: %q, %v, gaps %v; want %q and %d gaps", c.objects, c.target, got, err, catalog.gaps(), c.want, c.gaps)
		}
	}
}

func TestCut(t *testing.T) {
	h := objectHeader{From: at(10), To: at(15), Seconds: []sm.LastRevisionOfSecond{{Second: 11, Revision: 12}, {Second: 14, Revision: 15}}}
	for second, want := range map[int64]uint64{10: 10, 11: 12, 13: 12, 14: 15} {
		if got, _, err := (RestoreTarget{Time: time.Unix(second, 0)}).cut(&h); got != want || err != nil {
			t.Errorf("second %d is revision %d, %v; want %d", second, got, err, want)
		}
	}
	if got, p, err := (RestoreTarget{Revision: 13}).cut(&h); got != 13 || p.second() != 14 || err != nil {
		t.Errorf("revision 13 is %d at %v, %v", got, p, err)
	}
	h.SlotsChanged = true
	if got, p, err := (RestoreTarget{Time: time.Unix(13, 0)}).cut(&h); got != 10 || p != h.From || err != nil {
		t.Errorf("during a move, second 13 is %d at %v, %v", got, p, err)
	}
	if _, _, err := (RestoreTarget{Revision: 13}).cut(&h); err == nil {
		t.Error("a revision during a move is accepted")
	}
	if got, _, err := (RestoreTarget{Revision: 15}).cut(&h); got != mvcc.WholeIncrement || err != nil {
		t.Errorf("the end of an increment with a move is %d, %v", got, err)
	}
}

func TestExpired(t *testing.T) {
	for _, c := range []struct {
		objects string
		cutoff  int64
		want    string
	}{
		{"10 10-15 15 15-20 20 20-25", 17, "10 10-15"},
		{"10 10-15 15 15-20 20 20-25", 99, "10 10-15 15 15-20"},
		{"10 10-15 15-20", 99, ""},
		{"10 10-15 15-20 20 15-22 22-27", 21, ""}, // the newer base is on a dead branch
		{"10 10-15 20-25", 99, ""},                // the only state that can be restored
		{"10-15 15-20", 99, ""},
	} {
		if got := textOf(newCatalog(objectsOf(c.objects)).expired(c.cutoff * 1000)); got != c.want {
			t.Errorf("%s before %d: %q expire, want %q", c.objects, c.cutoff, got, c.want)
		}
	}
}

// Whatever branches and gaps a backup has, each second of the retention period that could be
// restored before the expired objects were deleted can be restored afterwards.
func TestRetentionPreservesThePeriod(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		objects, ends := objectsOf("1"), []int{1}
		for n := 2; n < 60; n += 1 + rng.IntN(4) {
			if rng.IntN(12) > 0 {
				objects = append(objects, backupObject{from: at(ends[max(0, len(ends)-1-rng.IntN(4)/2)]), to: at(n)})
			}
			if ends = append(ends, n); rng.IntN(4) == 0 {
				objects = append(objects, backupObject{isBase: true, to: at(n)})
			}
		}
		before, cutoff := newCatalog(objects), rng.Int64N(70)
		expired := before.expired(cutoff * 1000)
		after := newCatalog(slices.DeleteFunc(slices.Clone(objects), func(o backupObject) bool {
			return slices.ContainsFunc(expired, func(e *backupObject) bool { return *e == o })
		}))
		targets := []RestoreTarget{{}}
		for second := max(1, cutoff); second < 60; second++ {
			targets = append(targets, RestoreTarget{Time: time.Unix(second, 0)})
		}
		for _, target := range targets {
			was, _ := before.plan(target)
			if now, _ := after.plan(target); textOf(now) != textOf(was) {
				t.Fatalf("without %s, %+v needs %q instead of %q", textOf(expired), target, textOf(now), textOf(was))
			}
		}
	}
}

func sampleObject(t testing.TB) (backupObject, []byte) {
	o := backupObject{from: at(10), to: at(15)}
	var out bytes.Buffer
	err := writeObject(&out, &objectHeader{Group: 7, From: o.from, To: o.to}, "", compress.Fast, func(w io.Writer) error {
		_, err := io.WriteString(w, "the rows")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return o, out.Bytes()
}

func bodyOf(content []byte, group uint64, o backupObject) (string, error) {
	_, body, err := readObject(bytes.NewReader(content), group, &o)
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(io.LimitReader(body, 1<<20))
	return string(text), err
}

func TestEveryDamageIsFound(t *testing.T) {
	o, intact := sampleObject(t)
	if body, err := bodyOf(intact, 7, o); body != "the rows" || err != nil {
		t.Fatalf("body %q, %v", body, err)
	}
	for i := range intact {
		flipped := bytes.Clone(intact)
		flipped[i] ^= 1
		for _, content := range [][]byte{flipped, intact[:i], append(bytes.Clone(intact), intact[:i+1]...)} {
			if _, err := bodyOf(content, 7, o); err == nil {
				t.Errorf("damage at byte %d is not found: %x", i, content)
			}
		}
	}
	if _, err := bodyOf(intact, 8, o); err == nil {
		t.Error("an object of another group is accepted")
	}
	if _, err := bodyOf(intact, 7, backupObject{from: at(10), to: at(16)}); err == nil {
		t.Error("a renamed object is accepted")
	}
}

// A download that breaks off is repeated. If it counted as damage, the backup would get a gap.
func TestBrokenConnectionIsNoDamage(t *testing.T) {
	o, intact := sampleObject(t)
	for i := range intact {
		_, body, err := readObject(io.MultiReader(bytes.NewReader(intact[:i]), iotest.ErrReader(io.ErrUnexpectedEOF)), 7, &o)
		if err == nil {
			_, err = io.ReadAll(body)
		}
		if err == nil || errors.Is(err, errDamaged) || errors.Is(err, compress.ErrDamaged) {
			t.Errorf("after %d bytes: %v", i, err)
		}
	}
}

func FuzzObject(f *testing.F) {
	sample, content := sampleObject(f)
	f.Add(strings.TrimPrefix(sample.name(), changesFolder), content)
	f.Fuzz(func(t *testing.T, name string, content []byte) {
		o, ok := parseObject(changesFolder, objectstore.Entry{Name: name})
		if ok && o.name() != changesFolder+name {
			t.Errorf("%q is read as %q", name, o.name())
		}
		_, _ = bodyOf(content, 7, o)
	})
}
