package members

import (
	"slices"
	"strconv"
	"testing"
)

func TestOnlyTheOldestRemovalsAreForgotten(t *testing.T) {
	for count, want := range map[int][]string{
		removedLocalsMax - 1: nil,
		removedLocalsMax:     nil,
		removedLocalsMax + 1: {removedLocalPrefix + FormatID(removedLocalsMax)},
	} {
		directives := [][2]string{{"databases", "1"}}
		for node := range count {
			directives = append(directives, [2]string{removedLocalPrefix + FormatID(uint64(node)), strconv.Itoa(count - node + 5)})
		}
		if got := oldestRemovals(directives); !slices.Equal(got, want) {
			t.Errorf("of %d records, %q are deleted, want %q", count, got, want)
		}
	}
}

func FuzzCaller(f *testing.F) {
	for _, seed := range []string{"key", "key 1 2", "key 1", " 1 2", "key -1 2", "key 1 99999999999999999999"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, password string) {
		key, caller := ParseCaller([]byte(password))
		if caller == (Caller{}) {
			return
		}
		if keyAgain, again := ParseCaller([]byte(caller.password(string(key)))); again != caller || string(keyAgain) != string(key) {
			t.Errorf("%q gives %q and %v, and then %q and %v", password, key, caller, keyAgain, again)
		}
	})
}
