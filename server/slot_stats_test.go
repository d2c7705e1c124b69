package server

import (
	"regexp"
	"strings"
	"testing"
)

// The replies are those of Redis 8.6 and Valkey 9.1.
func TestSlotStats(t *testing.T) {
	c := startNode(t, "--cluster-enabled", "yes").dial(t)
	marks := regexp.MustCompile(`\d+\) |\(integer\) |\(error\) |"`)
	for _, step := range [][2]string{
		{"MSET a 1 {a}b 2 b 3", "OK"},
		{"? SLOTSRANGE 15494 15495", "15494 key-count 0 15495 key-count 2"},
		{"? ORDERBY key-count LIMIT 3", "15495 key-count 2 3300 key-count 1 0 key-count 0"},
		{"? ORDERBY KEY-COUNT ASC LIMIT 2", "0 key-count 0 1 key-count 0"},
		{"? SLOTSRANGE 2 1", "ERR Start slot number 2 is greater than end slot number 1"},
		{"? SLOTSRANGE 0 16384", "ERR Invalid or out of range slot"},
		{"? SLOTSRANGE 0", "ERR unknown subcommand or wrong number of arguments for 'SLOT-STATS'. Try CLUSTER HELP."},
		{"? ORDERBY key-count LIMIT 0", "ERR Limit has to lie in between 1 and 16384 .*"},
		{"? ORDERBY key-count LIMIT 16384", "15495 key-count 2 .* 16383 key-count 0"},
		{"? ORDERBY key-count LIMIT", "ERR syntax error"},
		{"? ORDERBY key-count ASC DESC", "ERR Multiple filters of the same type are disallowed."},
		{"? ORDERBY cpu-usec", "ERR Unrecognized sort metric for ORDERBY."},
		{"CONFIG SET cluster-slot-stats-enabled yes", "OK"},
		{"SET a 1", "OK"},
		{"GET a", "1"},
		{"MGET a b", "1 3"},
		{"? ORDERBY network-bytes-in LIMIT 1",
			`15495 key-count 2 memory-bytes [1-9]\d+ cpu-usec \d+ network-bytes-in 47 network-bytes-out 12`},
		{"INFO cluster", ".*cluster_crossslot_requests:1.*"},
		{"CONFIG RESETSTAT", "OK"},
		{"? SLOTSRANGE 15495 15495", ".* cpu-usec 0 network-bytes-in 0 network-bytes-out 0"},
	} {
		line := strings.Replace(step[0], "?", "CLUSTER SLOT-STATS", 1)
		got := strings.Join(strings.Fields(marks.ReplaceAllString(c.Run(line), "")), " ")
		if !regexp.MustCompile("^" + step[1] + "$").MatchString(got) {
			t.Errorf("%s = %s, want %s", line, got, step[1])
		}
	}
}
