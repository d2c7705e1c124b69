package lua_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/script/lua"
	"github.com/redoubt-db/redoubt/test/lib/race"
	"github.com/redoubt-db/redoubt/test/lib/redistest"
	"github.com/redoubt-db/redoubt/test/lib/seeding"
)

var (
	cases = flag.Int("cases", 2000, "how many random calls each family is tried with")
	seed  = flag.Uint64("seed", seeding.Or(1), "of the random calls")
)

func compare(t *testing.T, random func(r *rand.Rand) string) {
	redistest.Scripts(t, *cases, *seed, newLibraries, random)
}

// newLibraries returns a state with all libraries of the package.
func newLibraries() *lua.State {
	s := lua.NewState()
	s.AddBase()
	s.AddString()
	s.AddTable()
	s.AddMath()
	return s
}

func TestLines(t *testing.T) { redistest.Lines(t, "testdata/libraries.lines", newLibraries) }

// randomText is a literal of a string.
func randomText(r *rand.Rand, alphabet string, limit int) string {
	var b strings.Builder
	for range r.IntN(limit + 1) {
		b.WriteByte(alphabet[r.IntN(len(alphabet))])
	}
	return redistest.Quote(b.String())
}

func randomPattern(r *rand.Rand) string {
	var b strings.Builder
	if r.IntN(6) == 0 {
		b.WriteByte('^')
	}
	for range r.IntN(7) {
		b.WriteString(redistest.Pick(r, "a", "b", "c", ".", "%a", "%d", "%s", "%W", "%w", "%p", "%x", "%z", "%%", "%.",
			"[abc]", "[^a]", "[a-c]", "[%d%s]", "[^%w]", "[]]", "[a-]",
			"(", ")", "()", "(", ")", "%1", "%2", "%bab", "%b()", "%f[%w]", "%f[^%w]", "$", "^", "-", "*", "\x00", "[", "]", "%",
			"x", "1", " "))
		b.WriteString(redistest.Pick(r, "", "", "", "", "?", "*", "+", "-"))
	}
	if r.IntN(6) == 0 {
		b.WriteByte('$')
	}
	return redistest.Quote(b.String())
}

func TestPatternsAsInRedis(t *testing.T) {
	race.SkipSlow(t)
	compare(t, func(r *rand.Rand) string {
		text := randomText(r, redistest.Pick(r, "abc", "ab1 .", "aB(c) 1.\x00-%]"), 12)
		pattern := randomPattern(r)
		switch r.IntN(7) {
		case 0:
			return fmt.Sprintf("return string.match(%s, %s)", text, pattern)
		case 1:
			return fmt.Sprintf("return string.find(%s, %s, %d)", text, pattern, r.IntN(20)-8)
		case 2:
			return fmt.Sprintf("return string.find(%s, %s, %d, %v)", text, pattern, r.IntN(20)-8, r.IntN(2) == 0)
		case 3:
			return fmt.Sprintf("local t = {} for a, b in string.gmatch(%s, %s) do t[#t+1] = tostring(a) .. tostring(b) end return "+
				"table.concat(t, '|')", text, pattern)
		case 4:
			return fmt.Sprintf("return string.gsub(%s, %s, %s, %d)", text, pattern, randomText(r, "xy%%%0123", 5), r.IntN(8))
		case 5:
			with := redistest.Pick(r, "{a=1, b='x', ab=false, [1]='one'}", "function(a, b) return b end",
				"function(a) return a .. '!' end", "{{}}", "5", "string.upper")
			return fmt.Sprintf("return string.gsub(%s, %s, %s)", text, pattern, with)
		}
		return fmt.Sprintf("return (%s):gsub(%s, '')", text, pattern)
	})
}

var numbers = []string{"0", "1", "-1", "2", "3", "10", "0.5", "-0.5", "1.5", "255", "256", "1e15", "123456789012345", "1e100", "-1e100",
	"1e-5", "0.1", "1/3",
	"2^31", "2^32", "2^53", "2^63", "-2^63", "2^64", "1/0", "-1/0", "0/0", "5e-324", "1.7976931348623157e308", "'12'", "' 0x1F '", "'1e2'",
	"'a'", "nil", "true", "'-0'"}

func randomNumber(r *rand.Rand) string {
	switch r.IntN(4) {
	case 0:
		return fmt.Sprint(r.IntN(2000) - 1000)
	case 1:
		return fmt.Sprintf("%.17g", (r.Float64()-0.5)*redistest.Pick(r, 1, 10, 1e3, 1e9, 1e17, 1e-6))
	}
	return redistest.Pick(r, numbers...)
}

func TestFormatsAsInRedis(t *testing.T) {
	race.SkipSlow(t)
	compare(t, func(r *rand.Rand) string {
		format := "%"
		for range r.IntN(4) {
			format += redistest.Pick(r, "-", "+", " ", "#", "0")
		}
		format += redistest.Pick(r, "", "", "5", "12", "20", "99", "100")
		format += redistest.Pick(r, "", "", ".", ".0", ".3", ".10", ".99", ".14", ".17", ".100")
		format += redistest.Pick(r, "c", "d", "i", "o", "u", "x", "X", "e", "E", "f", "g", "G", "g", "q", "s", "%", "y", "")
		arg := randomNumber(r)
		if r.IntN(6) == 0 {
			arg = randomText(r, "ab\"\\\n\r\x00\xff ", redistest.Pick(r, 8, 8, 120))
		}
		return fmt.Sprintf("return string.format(%s, %s)",
			redistest.Quote(redistest.Pick(r, "", "x", "%%")+format+redistest.Pick(r, "", "y")), arg)
	})
}

func TestStringsAsInRedis(t *testing.T) {
	race.SkipSlow(t)
	compare(t, func(r *rand.Rand) string {
		text := randomText(r, "abcXYZ 019\x00\xe9", 10)
		pos := func() string { return redistest.Pick(r, fmt.Sprint(r.IntN(24)-12), randomNumber(r)) }
		switch r.IntN(8) {
		case 0:
			return fmt.Sprintf("return string.sub(%s, %s, %s)", text, pos(), pos())
		case 1:
			return fmt.Sprintf("return string.byte(%s, %s, %s)", text, pos(), pos())
		case 2:
			return fmt.Sprintf("return string.rep(%s, %d)", text, r.IntN(10)-2)
		case 3:
			return fmt.Sprintf("return string.%s(%s)", redistest.Pick(r, "len", "lower", "upper", "reverse"),
				redistest.Pick(r, text, randomNumber(r)))
		case 4:
			return fmt.Sprintf("return string.char(%d, %s)", r.IntN(300), randomNumber(r))
		case 5:
			return fmt.Sprintf("return tostring(%s), tonumber(%s)", randomNumber(r), randomText(r, "0123456789.eExX+- afn", 6))
		case 6:
			return fmt.Sprintf("return %s .. %s", randomNumber(r), text)
		}
		return fmt.Sprintf("return tonumber(%s, %s)",
			randomText(r, "0123456789azxX+- ", 6), redistest.Pick(r, "10", "16", "2", "36", "1", "8"))
	})
}

// randomTable is the constructor of a table.
func randomTable(r *rand.Rand, element func() string) string {
	all := make([]string, r.IntN(12))
	for i := range all {
		all[i] = element()
		switch r.IntN(20) {
		case 0:
			all[i] = "nil"
		case 1:
			all[i] = fmt.Sprintf("[%s] = %s", redistest.Pick(r, "3", "20", "-1", "1.5", "'x'", "7"), all[i])
		}
	}
	return "{" + strings.Join(all, ", ") + "}"
}

func TestTablesAsInRedis(t *testing.T) {
	race.SkipSlow(t)
	compare(t, func(r *rand.Rand) string {
		number := func() string { return fmt.Sprint(r.IntN(20) - 5) }
		element := number
		if r.IntN(4) == 0 {
			element = func() string { return redistest.Pick(r, number(), randomText(r, "ab", 3), "1.25") }
		}
		table := randomTable(r, element)
		switch r.IntN(10) {
		case 0:
			return fmt.Sprintf("return table.concat(%s, %s)", table, redistest.Pick(r, "','", "nil", "1"))
		case 1:
			return fmt.Sprintf("return table.concat(%s, '-', %s, %s)", table, number(), number())
		case 2:
			return fmt.Sprintf("local t = %s table.insert(t, %s) table.insert(t, %s, 'x') return #t, t", table, number(), number())
		case 3:
			return fmt.Sprintf("local t = %s local a = table.remove(t) return a, table.remove(t, %s), t", table, number())
		case 4:
			return fmt.Sprintf("local t = %s return table.maxn(t), table.getn(t), #t", table)
		case 5:
			return fmt.Sprintf("local s = '' local r = table.%s(%s, function(k, v) s = s .. k .. '=' .. v .. ' ' if v == 3 then return "+
				"k end end) return r, s",
				redistest.Pick(r, "foreach", "foreachi"), table)
		case 6:
			return fmt.Sprintf("local t = %s table.insert(t, 1, 2, 3)", table)
		case 7:
			return fmt.Sprintf("local t = %s table.sort(t) return t", table)
		}
		// The script observes each comparison, and some of the orders contradict themselves.
		order := redistest.Pick(r, "a < b", "a > b", "a <= b", "true", "a %% 3 < b %% 3", "(a + b) %% 2 == 0")
		return fmt.Sprintf("local t, s = %s, '' for i = 1, %d do t[i] = (i * 7919 + %s) %% 31 end "+
			"local ok, e = pcall(table.sort, t, function(a, b) s = s .. a .. '<' .. b .. ' ' return "+strings.ReplaceAll(order, "%%",
			"%")+" end) return ok, e, s, t", table, r.IntN(40), number())
	})
}

func TestMathAsInRedis(t *testing.T) {
	race.SkipSlow(t)
	compare(t, func(r *rand.Rand) string {
		x, y := randomNumber(r), randomNumber(r)
		switch r.IntN(4) {
		case 0: // the last digits may differ, since Redis' C library is not always exact
			return fmt.Sprintf("return string.format('%%.12g', math.%s(%s))",
				redistest.Pick(r, "acos", "asin", "atan", "cosh", "cos", "exp", "log10", "log", "sinh", "sin", "tanh", "tan"), x)
		case 1:
			return fmt.Sprintf("return string.format('%%.12g %%.12g', math.%s(%s, %s), (%s) ^ 3)",
				redistest.Pick(r, "atan2", "pow"), x, y, y)
		case 2:
			return fmt.Sprintf("math.randomseed(%s) return math.random(), math.random(%s), math.random(%s, %s)",
				x, redistest.Pick(r, "10", y), redistest.Pick(r, "-5", "3", x), redistest.Pick(r, "20", y))
		}
		return fmt.Sprintf("return math.%s(%s, %s)",
			redistest.Pick(r, "abs", "ceil", "deg", "floor", "fmod", "frexp", "ldexp", "max", "min", "modf", "rad", "sqrt", "mod"), x, y)
	})
}
