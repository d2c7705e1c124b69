package server

import (
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/replica"
)

func TestDescribeStall(t *testing.T) {
	for _, c := range []struct {
		stall replica.Stall
		want  string
	}{
		{replica.Stall{Log: stallMax, Store: stallMax}, ""},
		{replica.Stall{Log: 9 * time.Second, Store: time.Minute}, "Raft log has not returned for 9s"},
		{replica.Stall{Store: time.Minute}, "store has applied none for 1m0s"},
	} {
		if got := describeStall(c.stall); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("describeStall(%+v) = %q, want %q", c.stall, got, c.want)
		}
	}
}
