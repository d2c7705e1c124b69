package server

import (
	"strings"
	"testing"
)

func TestLogFileBytesMax(t *testing.T) {
	const mb = 1 << 20
	for _, c := range []struct {
		flags           string
		available, want int64
	}{
		{"--maxmemory 1gb", 10_000, 1536},
		{"--maxmemory 1gb", 1512, 500},
		{"--maxmemory 1gb", 570, 0},
		{"--maxmemory 1gb", 0, 0},
		{"--maxmemory 8mb", 10_000, 32},
		{"--maxmemory 1gb --max-data-size 2gb", 10_000, 0},
		{"--maxmemory 1gb --quota-bytes 8gb", 10_000, 0},
	} {
		n := startNode(t, strings.Fields(c.flags)...)
		if got := logFileBytesMax(n.conf.View(), c.available*mb) / mb; got != c.want {
			t.Errorf("%s, %d MB available: %d MB, want %d", c.flags, c.available, got, c.want)
		}
	}
}
