package lua_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/script/lua"
	"github.com/redoubt-db/redoubt/test/lib/race"
)

// TestLanguageAsInRedis compares with Redis how tables are built, the language with its error
// texts, and the errors of the parser for broken programs.
func TestLanguageAsInRedis(t *testing.T) {
	race.SkipSlow(t)
	t.Run("tables", func(t *testing.T) { compare(t, randomTables) })
	t.Run("programs", func(t *testing.T) { compare(t, randomProgram) })
	t.Run("syntax", func(t *testing.T) { compare(t, randomSyntax) })
}

// TestEarlierRunsAreInvisible runs random programs in a state that has run many others, and in a
// new one. The steps, the bytes and the result must be the same, or both must end at the same
// limit. Memory is so short that values in use are counted all the time.
func TestEarlierRunsAreInvisible(t *testing.T) {
	old := newLibraries()
	old.Freeze()
	for seed := range uint64(300) {
		chunk, err := lua.Compile("@user_script", randomProgram(rand.New(rand.NewPCG(seed, 0))))
		if err != nil {
			t.Fatal(err)
		}
		limits := lua.Limits{StepsMax: 300_000, BytesMax: 5_000 + int64(seed)*100, StrictAccounting: true}
		run := func(s *lua.State) string {
			results, err := s.Run(s.Load(chunk), limits)
			steps, bytes := s.Used()
			var text lua.Value
			if err == nil {
				text = results[0]
			}
			log, _ := text.Text()
			return fmt.Sprintf("%v %s, %d steps, %d bytes", err, log, steps, bytes)
		}
		fresh := newLibraries()
		fresh.Freeze()
		if got, want := run(old), run(fresh); got != want {
			t.Errorf("seed %d: an old state gives\n%s, a new one\n%s", seed, got, want)
		}
	}
}

// FuzzCompile compiles any text, and runs it if it compiles. That must end in a result, an error or
// a limit.
func FuzzCompile(f *testing.F) {
	text, err := os.ReadFile("testdata/language.txt")
	if err != nil {
		f.Fatal(err)
	}
	for _, line := range strings.Split(string(text), "\n") {
		if script, ok := strings.CutPrefix(line, "> "); ok {
			f.Add(script)
		}
	}
	for seed := range uint64(20) {
		f.Add(randomProgram(rand.New(rand.NewPCG(seed, 0))))
		f.Add(randomSyntax(rand.New(rand.NewPCG(seed, 0))))
	}
	s := newLibraries()
	s.Freeze()
	f.Fuzz(func(t *testing.T, text string) {
		chunk, err := lua.Compile("@user_script", text)
		if err != nil {
			var syntax *lua.SyntaxError
			if !errors.As(err, &syntax) {
				t.Fatalf("%T", err)
			}
			return
		}
		var raised *lua.Error
		var limit *lua.LimitError
		_, err = s.Run(s.Load(chunk), lua.Limits{StepsMax: 200_000, BytesMax: 100_000, StrictAccounting: true})
		if err != nil && !errors.As(err, &raised) && !errors.As(err, &limit) {
			t.Fatalf("%T", err)
		}
	})
}

// randomTables sets, removes and walks over fields. The order of pairs and the length show how
// tables are built.
func randomTables(r *rand.Rand) string {
	keys := []string{"a", "b", "name", "x1", "x2", "x3", "total", "count", "longer name with blanks", ""}
	key := func() string {
		switch r.IntN(12) {
		case 0:
			return strconv.Itoa(-r.IntN(5))
		case 1:
			return strconv.Itoa(1 << r.IntN(20))
		case 2:
			return fmt.Sprint(float64(r.IntN(50)) / 4)
		case 3:
			return strconv.FormatBool(r.IntN(2) == 0)
		case 4, 5, 6:
			return strconv.Quote(keys[r.IntN(len(keys))] + strings.Repeat("k", r.IntN(3)))
		}
		return strconv.Itoa(1 + r.IntN(24))
	}
	value := func() string {
		if r.IntN(4) == 0 {
			return "nil"
		}
		return strconv.Itoa(r.IntN(100))
	}
	var b strings.Builder
	b.WriteString("local t = {")
	for range r.IntN(20) * r.IntN(2) {
		if r.IntN(3) == 0 {
			fmt.Fprintf(&b, "[%s] = %s, ", key(), value())
		} else {
			b.WriteString(value() + ", ")
		}
	}
	b.WriteString("}\nlocal s = ''\n")
	for range r.IntN(30) {
		switch r.IntN(12) {
		case 0:
			fmt.Fprintf(&b, "for i = %d, %d do t[i] = i end\n", r.IntN(9), r.IntN(40))
		case 1:
			fmt.Fprintf(&b, "for i = %d, %d, -1 do t[i] = i end\n", r.IntN(40), r.IntN(9))
		case 2:
			b.WriteString("s = s .. #t .. ';'\n")
		case 3:
			fmt.Fprintf(&b, "for k in pairs(t) do if #tostring(k) %% 2 == %d then t[k] = nil end end\n", r.IntN(2))
		case 4:
			fmt.Fprintf(&b, "for i = 1, %d do t['%s' .. i] = i end\n", r.IntN(30), keys[r.IntN(len(keys))])
		case 5:
			fmt.Fprintf(&b, "t[#t + 1] = %d\n", r.IntN(100))
		default:
			fmt.Fprintf(&b, "t[%s] = %s\n", key(), value())
		}
	}
	b.WriteString("return s, t")
	return b.String()
}
