package extremes

import "strings"

// vectorWords has arguments that fit the keys "vectors" and "widevectors", and filters that take
// long to parse or to run.
var vectorWords = map[string][]string{
	"blob":  {"abcdefgh", "abcdefgh", strings.Repeat("abcd", 1<<16), strings.Repeat("\xff", 4<<16)},
	"num":   {"1", "2", "1000", "60000"},
	"dim":   {"1", "2", "65536"},
	"start": {"-", "[m5"},
	"end":   {"+", "(m5"},
	"expression": {
		".n > 5", `"y" in .s`, strings.Repeat("(", 1<<19), strings.Repeat("1e308%3+", 100_000) + "0", strings.Repeat("1+", 1<<19-1) + "1",
		strings.Repeat(".s in .s and ", 50_000) + "0", strings.Repeat(".n**.n<0 or ", 50_000) + "0",
		".n in [" + strings.Repeat("0,", 400_000) + "0]",
	},
}
