package admin

import "testing"

func TestHumanBytes(t *testing.T) {
	for n, want := range map[int64]string{1023: "1023B", 1024: "1.00K", 1<<20 - 1: "1024.00K", 1 << 20: "1.00M", 3 << 29: "1.50G"} {
		if got := humanBytes(n); got != want {
			t.Errorf("humanBytes(%d) = %s, want %s", n, got, want)
		}
	}
}
