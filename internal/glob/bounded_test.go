package glob

import (
	"strings"
	"testing"
)

func TestMatchBounded(t *testing.T) {
	long := []byte(strings.Repeat("x", 1<<20) + "y")
	for marks, want := range map[int]bool{0: true, 3: true, 1 << 19: false} {
		if got := MatchBounded([]byte("*"+strings.Repeat("?", marks)+"y"), long); got != want {
			t.Errorf("with %d question marks: %v, want %v", marks, got, want)
		}
	}
}
