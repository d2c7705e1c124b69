package script

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/script/lua"
	"github.com/redoubt-db/redoubt/test/lib/redistest"
	"github.com/redoubt-db/redoubt/test/lib/seeding"
)

var (
	cases = flag.Int("cases", 2000, "how many random calls each library is tried with")
	seed  = flag.Uint64("seed", seeding.Or(1), "of the random calls")
)

func newLibraries() *lua.State {
	s := lua.NewState()
	s.AddBase()
	s.AddString()
	s.AddTable()
	s.AddMath()
	AddLibraries(s)
	return s
}

func compare(t *testing.T, random func(r *rand.Rand) string) {
	redistest.Scripts(t, *cases, *seed, newLibraries, random)
}

func TestLines(t *testing.T) { redistest.Lines(t, "testdata/libraries.lines", newLibraries) }

func randomNumber(r *rand.Rand) string {
	switch r.IntN(4) {
	case 0:
		return fmt.Sprint(r.IntN(600) - 300)
	case 1:
		return fmt.Sprintf("%.17g", (r.Float64()-0.5)*redistest.Pick(r, 1, 10, 1e3, 1e9, 1e17, 1e-6))
	}
	return redistest.Pick(r, "0", "1", "-1", "255", "256", "-128", "-129", "65535", "65536", "-32768", "-32769", "2^31", "2^32", "2^32-1",
		"-2^31", "-2^31-1", "2^53", "2^63", "-2^63", "2^64",
		"1/0", "-1/0", "0/0", "0.5", "1.5", "2.5", "1e100", "5e-324", "3.4e38", "3.5e38", "1e14", "1e15")
}

// randomValue returns an expression for a random value of any type.
func randomValue(r *rand.Rand, depth int) string {
	switch n := r.IntN(10); {
	case n < 3:
		return randomNumber(r)
	case n < 5:
		text := make([]byte, r.IntN(redistest.Pick(r, 4, 4, 40, 300)))
		for i := range text {
			text[i] = redistest.Pick(r, []byte("a1\"\\/\n\t\x00\x7f\xc3\xa9 ")...)
		}
		return redistest.Quote(string(text))
	case n == 5:
		return redistest.Pick(r, "true", "false", "nil", "cjson.null")
	case n == 6 && r.IntN(20) == 0:
		return redistest.Pick(r, "string.len", "coroutine.create(string.len)")
	}
	if depth == 0 {
		return "{}"
	}
	all := make([]string, r.IntN(redistest.Pick(r, 4, 5, 20)))
	named := r.IntN(2) == 0
	for i := range all {
		all[i] = randomValue(r, depth-1)
		if named {
			all[i] = redistest.Pick(r, "a", "b", "['x y']", "[1]", "[2]", "[12]", "[30]", "[1.5]", "[-1]", "[0]", "['1']", "[2^40]",
				"[true]", "key", "value") + " = " + all[i]
		}
	}
	return "{" + strings.Join(all, ", ") + "}"
}
