package lint

import (
	"bytes"
	"maps"
	"math"
	"math/big"
	"math/rand/v2"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// recordFunc takes results of any type, as fmt.Println does.
type recordFunc func(results ...any)

// toolchainSamples has the inputs for toolchain_test.go. covers lists the names that each one
// stands for.
var toolchainSamples = []struct {
	name, covers string
	run          func(*rand.Rand, recordFunc)
}{
	{"the text of a float64", "strconv.AppendFloat strconv.FormatFloat", sampleFloat64Text},
	{"the text of a float32", "", sampleFloat32Text},
	{"short numbers in text", "strconv.ParseFloat strconv.ParseInt strconv.ParseUint strconv.Atoi strconv.ParseBool", sampleShortNumbers},
	{"long numbers in text", "", sampleLongNumbers},
	{"functions of floats", `math.Ceil math.Floor math.Trunc math.Round math.RoundToEven math.Sqrt math.Mod math.FMA math.Frexp
		math.Ldexp math.Logb math.Ilogb math.Nextafter math.Pow10`, sampleMath},
	{"the special cases of package exact", "math.Atan2 math.Exp math.Log math.Log10 math.Pow", sampleSpecialCases},
	{"long doubles", "big.Float big.Int big.Rat big.NewFloat big.NewInt", sampleBig},
	{"characters", `unicode.IsDigit unicode.ToLower strconv.Quote strings.ToLower strings.ToUpper strings.EqualFold strings.Fields
		strings.FieldsSeq strings.TrimSpace bytes.ToLower bytes.ToUpper bytes.EqualFold bytes.Fields`, sampleCharacters},
	{"classes in regular expressions", "", sampleClasses},
	{"regular expressions", `syntax.Parse syntax.Perl syntax.Regexp syntax.OpLiteral syntax.OpRepeat syntax.Compile syntax.Prog
		syntax.InstAlt syntax.InstAltMatch syntax.InstCapture syntax.InstEmptyWidth syntax.InstMatch syntax.InstNop syntax.EmptyOp
		syntax.EmptyOpContext syntax.EmptyBeginText`, sampleExpressions},
}

// randomFloat prefers numbers with few binary or decimal digits, where rounding has ties.
func randomFloat(r *rand.Rand) float64 {
	n := float64(r.Int64N(1<<r.IntN(54)+1) * (1 - 2*r.Int64N(2)))
	switch r.IntN(3) {
	case 0:
		return math.Ldexp(n, r.IntN(100)-70)
	case 1:
		return n / math.Pow10(r.IntN(20))
	}
	return math.Float64frombits(r.Uint64() &^ (1 << (52 + r.IntN(11)))) // finite
}

// bitsOf gives all NaNs one value, since their bits depend on the CPU.
func bitsOf(f float64) uint64 {
	if math.IsNaN(f) {
		return 1
	}
	return math.Float64bits(f)
}

func randomText(r *rand.Rand, partsMax int, parts ...string) string {
	var b strings.Builder
	for range 1 + r.IntN(partsMax) {
		b.WriteString(parts[r.IntN(len(parts))])
	}
	return b.String()
}

func sampleFloat64Text(r *rand.Rand, record recordFunc) {
	for exponent := -1074; exponent < 1024; exponent++ {
		record(strconv.FormatFloat(math.Ldexp(1, exponent), 'e', -1, 64))
	}
	for range 50_000 {
		f, format := randomFloat(r), "eEfgGx"[r.IntN(6)]
		record(strconv.FormatFloat(f, format, -1, 64), strconv.FormatFloat(f, format, r.IntN(22), 64), strconv.FormatFloat(f, 'g', 17, 64))
	}
}

func sampleFloat32Text(r *rand.Rand, record recordFunc) {
	for exponent := -149; exponent < 128; exponent++ {
		record(strconv.FormatFloat(math.Ldexp(1, exponent), 'e', -1, 32))
	}
	for range 50_000 {
		record(strconv.FormatFloat(float64(math.Float32frombits(r.Uint32()<<r.IntN(24))), 'e', -1, 32))
	}
}

func recordFloat(text string, record recordFunc) {
	for _, size := range []int{32, 64} {
		f, err := strconv.ParseFloat(text, size)
		record(bitsOf(f), err)
	}
}

func sampleShortNumbers(r *rand.Rand, record recordFunc) {
	parts := strings.Fields("0 0 1 5 9 17 308 324 9223372036854775807 4503599627370497 . . e e- E+ - + 0x p _ f inf Infinity nan true")
	for range 30_000 {
		text := randomText(r, 5, parts...)
		recordFloat(text, record)
		record(strconv.ParseInt(text, []int{0, 10, 16}[r.IntN(3)], 64))
		record(strconv.ParseUint(text, 10, 64))
		record(strconv.ParseBool(text))
		recordFloat(strconv.FormatFloat(randomFloat(r), 'e', r.IntN(25), 64), record)
	}
}

func sampleLongNumbers(r *rand.Rand, record recordFunc) {
	for _, length := range []int{18, 19, 20, 40, 767, 799, 800, 801, 900, 2000, 20_000} {
		zeros, exponent := strings.Repeat("0", length), strconv.Itoa(length)
		for _, text := range []string{"1" + zeros + "e-" + exponent, "0." + zeros + "1e" + exponent, "9007199254740993." + zeros + "1",
			"1e" + zeros + "1", "0x1" + zeros + "p-" + strconv.Itoa(4*length)} {
			recordFloat(text, record)
		}
	}
	for range 1000 {
		digits := randomText(r, 300, "0", "00000000", "1", "49999", "5", "7")
		recordFloat(digits+"e"+strconv.Itoa(r.IntN(700)-350-len(digits)), record)
	}
}

func sampleMath(r *rand.Rand, record recordFunc) {
	for range 20_000 {
		x, y, z, n := randomFloat(r), randomFloat(r), randomFloat(r), r.IntN(700)-350
		fraction, exponent := math.Frexp(x)
		for _, f := range []float64{math.Ceil(x), math.Floor(x), math.Trunc(x), math.Round(x), math.RoundToEven(x), math.Sqrt(x),
			math.Mod(x, y), math.FMA(x, y, z), fraction, math.Ldexp(x, 4*n), math.Logb(x), math.Nextafter(x, y), math.Pow10(n)} {
			record(bitsOf(f))
		}
		record(exponent, math.Ilogb(x))
	}
}

func sampleSpecialCases(_ *rand.Rand, record recordFunc) {
	special := []float64{0, math.Copysign(0, -1), math.Inf(1), math.Inf(-1), math.NaN()}
	for _, x := range special {
		record(bitsOf(math.Exp(x)), bitsOf(math.Log(x)), bitsOf(math.Log10(x)), bitsOf(math.Pow(1, x)))
		for _, y := range slices.Concat(special, []float64{-3, -2, -1, -0.5, 0.5, 1, 2, 3, 1 << 53}) {
			record(bitsOf(math.Atan2(x, y)), bitsOf(math.Atan2(y, x)), bitsOf(math.Pow(x, y)), bitsOf(math.Pow(y, x)))
		}
	}
}

func sampleBig(r *rand.Rand, record recordFunc) {
	longDouble := func() *big.Float { return new(big.Float).SetPrec(64) }
	for range 3000 {
		scale := new(big.Int).Exp(big.NewInt(10), big.NewInt(r.Int64N(40)), nil)
		x := longDouble().Quo(new(big.Float).SetInt64(r.Int64()), new(big.Float).SetInt(scale))
		hex, _, err := longDouble().Parse("0x1."+randomText(r, 20, "0", "8", "f")+"p"+strconv.Itoa(r.IntN(99)-50), 0)
		record(x.Text('f', 17), longDouble().Add(x, hex).Text('f', 17), err)
		tiny, _ := new(big.Rat).SetString(strconv.Itoa(int(r.Int32())) + "e-" + strconv.Itoa(300+r.IntN(40)))
		f, isExact := tiny.Float64()
		record(bitsOf(f), isExact)
	}
}

func sampleCharacters(_ *rand.Rand, record recordFunc) {
	const blockSize = 256
	for first := rune(0); first <= unicode.MaxRune; first += blockSize {
		var block, folded, digits []rune
		for c := first; c < first+blockSize; c++ {
			block, folded = append(block, c), append(folded, unicode.SimpleFold(c)) // as in EqualFold
			if unicode.IsDigit(c) {
				digits = append(digits, c)
			}
		}
		text := string(block) + "\xff"
		record(strconv.Quote(text), strings.ToLower(text), strings.ToUpper(text), string(folded), digits, strings.Fields(text),
			string(bytes.ToLower([]byte(text))), string(bytes.ToUpper([]byte(text))))
	}
}

// recordExpression records the whole program, since a script is charged for its instructions.
func recordExpression(text string, record recordFunc) {
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		record("invalid")
		return
	}
	program, err := syntax.Compile(tree.Simplify())
	record(program, program.StartCond(), err)
}

func sampleClasses(_ *rand.Rand, record recordFunc) {
	names := slices.Concat(slices.Sorted(maps.Keys(unicode.Categories)), slices.Sorted(maps.Keys(unicode.CategoryAliases)),
		slices.Sorted(maps.Keys(unicode.Scripts)), slices.Sorted(maps.Keys(unicode.Properties)), []string{"Any", "ASCII", "Assigned"})
	for _, name := range names {
		for _, text := range []string{`\p{` + name + `}`, `(?i)\P{` + name + `}`, `\p{` + strings.ToLower(name) + `}`} {
			recordExpression(text, record)
		}
	}
}

func sampleExpressions(r *rand.Rand, record recordFunc) {
	parts := strings.Fields(`a a b ab k ſ é . ^ $ | | * + ? *? ( ( ) ) (?: (?i) (?s) (?m) (?U) (?<n> (?P<m> (?= [ ] [^ - [a-k] [[:alpha:]]
		{2} {1,3} {,2} {1001} \d \W \s \b \B \A \z \Z \Q \E \1 \x41 \x{17f} \0 \C \h \< \`)
	for range 30_000 {
		recordExpression(randomText(r, 6, parts...), record)
	}
	for _, before := range []rune{-1, 'a', ' ', '\n', 'é'} {
		for _, after := range []rune{-1, 'a', ' ', '\n', 'é'} {
			record(syntax.EmptyOpContext(before, after))
		}
	}
}
