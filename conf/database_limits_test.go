package conf

import (
	"fmt"
	"strings"
	"testing"
)

func TestDatabaseLimitsAreChecked(t *testing.T) {
	for value, want := range map[string]string{
		"3 32mb 2 8MB":           "= 2 8388608 3 33554432",
		" 1  1k 2 0 ":            "= 1 1000",
		"":                       "= ",
		"2":                      "pairs of a database number and a size",
		"2 8mb 3":                "pairs of a database number and a size",
		"2 8mb 2 0":              "database 2 is named twice",
		"16 1mb":                 "database 16 is out of range, since databases is 16",
		"-1 1mb":                 `"-1" is not a database number`,
		"8mb 2":                  `"8mb" is not a database number`,
		"2 8xb":                  `the limit of database 2 must be a size such as 32mb, not "8xb"`,
		"2 mb":                   "must be a size",
		"2 -1":                   "must be a size",
		"2 10%":                  "must be a size",
		"2 17179869184gb":        "must be a size",
		"2 99999999999999999999": "must be a size",
	} {
		check := func(source string, set *Set, err error) {
			got := fmt.Sprint(err)
			if err == nil {
				got = "= " + set.String("database-maxmemory")
			}
			if err == nil && got != want || !strings.Contains(got, want) {
				t.Errorf("%s %q: got %s, want %s", source, value, got, want)
			}
		}
		set := Default()
		check("CONFIG SET", set, set.Change([][2]string{{"database-maxmemory", value}}))
		loaded, _, err := Load([]string{"--database-maxmemory", value}, nil)
		check("option", loaded, err)
	}
}
