package main

import "testing"

func TestProgress(t *testing.T) {
	var p toolProgress
	for _, c := range []struct {
		done, total int64
		want        string
	}{{0, 0, "reading"}, {5 << 20, 0, "reading: 5 MB"}, {1, 3, "reading: 33 %"}, {3, 3, "reading: 100 %"}} {
		if p.update("reading", c.done, c.total); p.text != c.want {
			t.Errorf("%d of %d: %q, want %q", c.done, c.total, p.text, c.want)
		}
	}
}
