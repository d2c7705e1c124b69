package script

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/redistest"
)

func randomJSON(r *rand.Rand, depth int) string {
	blank := redistest.Pick(r, "", "", "", " ", "\n")
	switch n := r.IntN(10); {
	case n < 3:
		return blank + redistest.Pick(r, "0", "1", "-1", "12", "1.5", "1e5", "-0", "1E+2", "0.1e-3", "123456789012345678", "01", "0x10",
			"-0x1F", "0x", "1.", "-", "+1", ".5", "nan", "NaN", "inf", "-Infinity", "1e", "1e400", "nan(1)", "infi")
	case n < 5:
		var b strings.Builder
		for range r.IntN(5) {
			b.WriteString(redistest.Pick(r, "a", "é", " ", `\n`, `\"`, `\\`, `\/`, `\u0041`, `\u00e9`, `\u20AC`, `\ud83d\ude00`, `\ud83d`,
				`\ude00`, `\u00`, `\x`, `\u0000`, "\n", "\x00", "\xff", `\ud800\u0041`))
		}
		return blank + `"` + b.String() + redistest.Pick(r, `"`, `"`, `"`, `"`, `"`, `"`, `"`, "")
	case n == 5 || depth == 0:
		return blank + redistest.Pick(r, "true", "false", "null", "[]", "{}", "nul", "tru", "x")
	}
	all := make([]string, r.IntN(5))
	object := r.IntN(2) == 0
	for i := range all {
		all[i] = randomJSON(r, depth-1)
		if object {
			all[i] = redistest.Pick(r, `"a"`, `"b"`, `"1"`, `"c d"`, `"a"`, `"`, "a", "1") + redistest.Pick(r, ":", ":", ":", ":", " : ",
				" ", ",") + all[i]
		}
	}
	if object {
		return blank + "{" + strings.Join(all, ",") + redistest.Pick(r, "}", "}", "}", "}", "}", "]", ",}", "")
	}
	return blank + "[" + strings.Join(all, ",") + redistest.Pick(r, "]", "]", "]", "]", "]", "}", ",]", "")
}

func TestJSONAsInRedis(t *testing.T) {
	compare(t, func(r *rand.Rand) string {
		switch r.IntN(8) {
		case 0, 1:
			return fmt.Sprintf("return cjson.encode(%s)", randomValue(r, 3))
		case 2:
			return fmt.Sprintf("return cjson.decode(cjson.encode(%s))", randomValue(r, 3))
		case 3, 4, 5:
			return fmt.Sprintf("return cjson.decode(%s)", redistest.Quote(randomJSON(r, 3)+redistest.Pick(r, "", "", " ", "x", "1", "]")))
		case 6:
			return fmt.Sprintf("local j = cjson.new() j.decode_invalid_numbers(false) return j.decode(%s)",
				redistest.Quote(randomJSON(r, 1)))
		}
		setting := redistest.Pick(r, "encode_sparse_array", "encode_max_depth", "decode_max_depth", "encode_number_precision",
			"encode_keep_buffer", "encode_invalid_numbers", "decode_invalid_numbers")
		args := []string{}
		for range r.IntN(5) {
			args = append(args, redistest.Pick(r, "true", "false", "nil", "1", "2", "3", "0", "15", "'on'", "'off'", "'null'", "'x'", "{}",
				"-1"))
		}
		return fmt.Sprintf("local j = cjson.new() local a, b, c = j.%s(%s) return a, b, c, pcall(j.encode, %s)",
			setting, strings.Join(args, ", "), randomValue(r, 3))
	})
}

func TestMsgpackAsInRedis(t *testing.T) {
	compare(t, func(r *rand.Rand) string {
		switch r.IntN(5) {
		case 0, 1:
			return fmt.Sprintf("return cmsgpack.pack(%s, %s)", randomValue(r, 3), randomValue(r, 1))
		case 2:
			return fmt.Sprintf("return cmsgpack.unpack(cmsgpack.pack(%s, %s))", randomValue(r, 3), randomValue(r, 1))
		}
		text := make([]byte, r.IntN(12))
		for i := range text {
			text[i] = redistest.Pick(r, 0, 1, 2, 0x7f, 0x80, 0x81, 0x82, 0x90, 0x91, 0x92, 0xa0, 0xa1, 0xa2, 0xe0, 0xff,
				0xc0+byte(r.IntN(32)), byte(r.IntN(256)))
		}
		return fmt.Sprintf("return cmsgpack.%s)", redistest.Pick(r, "unpack("+redistest.Quote(string(text)),
			fmt.Sprintf("unpack_one(%s, %d", redistest.Quote(string(text)), r.IntN(8)-1),
			fmt.Sprintf("unpack_limit(%s, %d, %d", redistest.Quote(string(text)), r.IntN(5)-1, r.IntN(5)-1)))
	})
}

func randomFormat(r *rand.Rand) string {
	var b strings.Builder
	for range r.IntN(8) {
		b.WriteString(redistest.Pick(r, "b", "B", "h", "H", "i", "I", "l", "L", "T", "f", "d", "s", "c", "x", " ", "<", ">", "!", "=", "?"))
		b.WriteString(redistest.Pick(r, "", "", "", "", "", "0", "1", "2", "3", "4", "8", "9", "12", "16", "32", "33"))
	}
	return redistest.Quote(b.String())
}

func TestStructAsInRedis(t *testing.T) {
	compare(t, func(r *rand.Rand) string {
		switch r.IntN(4) {
		case 0:
			return fmt.Sprintf("return struct.size(%s)", randomFormat(r))
		case 1:
			args := make([]string, r.IntN(8))
			for i := range args {
				args[i] = redistest.Pick(r, randomNumber(r), randomNumber(r), "'ab'", "'abcdefgh'", "'12'")
			}
			return fmt.Sprintf("return struct.pack(%s)", strings.Join(append([]string{randomFormat(r)}, args...), ", "))
		}
		data := make([]byte, r.IntN(60))
		for i := range data {
			data[i] = redistest.Pick(r, 0, 1, 2, 3, 0xff, byte(r.IntN(256)))
		}
		return fmt.Sprintf("return struct.unpack(%s, %s%s)",
			randomFormat(r), redistest.Quote(string(data)), redistest.Pick(r, "", "", ", 1", ", 2", ", 9", ", 0", ", -1"))
	})
}

func TestBitAsInRedis(t *testing.T) {
	compare(t, func(r *rand.Rand) string {
		args := make([]string, r.IntN(4))
		for i := range args {
			args[i] = randomNumber(r)
		}
		return fmt.Sprintf("return bit.%s(%s)", redistest.Pick(r, "tobit", "bnot", "band", "bor", "bxor", "lshift", "rshift", "arshift",
			"rol", "ror", "bswap", "tohex"), strings.Join(args, ", "))
	})
}
