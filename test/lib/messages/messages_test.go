package messages

import (
	"fmt"
	"testing"
)

func TestCheck(t *testing.T) {
	for want, received := range map[string][]int{
		"3 ":                            {0, 2, 1, 4}, // the odd ones do not count
		"2 message 1 has arrived twice": {0, 1, 2, 1},
		"1 message 4 has arrived without or before 2": {0, 4, 2},
		"0 message 2 has arrived without or before 0": {2},
	} {
		if required, wrong := check(received, func(n int) bool { return n%2 == 0 }); fmt.Sprint(required, " ", wrong) != want {
			t.Errorf("%v: %d %s, want %s", received, required, wrong, want)
		}
	}
}
