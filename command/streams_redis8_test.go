package command

import (
	"encoding/hex"
	"fmt"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/rdb"
)

// TestSemanticsOfRedis8: each last command has one reply before that version, and another from it
// on.
func TestSemanticsOfRedis8(t *testing.T) {
	for _, c := range []struct{ lines, before, since string }{
		{"XDEL s 1; XACKDEL s g IDS 2 1 1", "[-1 -1]", "[1 -1]"},
		{"XDELEX s ACKED IDS 2 4 9", "[2 -1]", "[2 2]"}, // the group has yet to read them
		{"XDELEX s IDS 1 1 IDS 1 2; XLEN s", "4", "3"},
		{"XGROUP CREATE s h 0; XACKDEL s h DELREF IDS 1 1; XACK s g 1", "0", "1"},
		{"XACK s g 2 3; XTRIM s MAXLEN 3 ACKED", "0", "1"},
		{"XTRIM s MAXLEN ~ 1 DELREF", "0", "3"},
		{"XNACK s g FAIL FORCE IDS 1 4; XACK s g 4", "0", "1"},
		{"XADD s IDMP p 1 5 a b; XCFGSET s IDMP-MAXSIZE 100; XADD s IDMP p 1 6 a b", "6-0", "5-0"},
		{"XADD s IDMPAUTO p 5 a 1 b 2; XADD s IDMPAUTO p 6 b 2 a 1", "6-0", "5-0"},
		{"XADD s IDMP p 1 5 a b; XADD s IDMP p 1 100005 a b", "5-0", "100005-0"},
		{"XGROUP SETID s g 0 ENTRIESREAD 7; XINFO GROUPS s", "lag 4]]", "lag -3]]"},
	} {
		for version, want := range map[keyspace.SemanticsVersion]string{
			keyspace.SemanticsOfRedis8 - 1: c.before, keyspace.SemanticsOfRedis8: c.since,
		} {
			s := newFixture(t)
			s.space.SetSemantics(version)
			s.multi("XADD s 1 a b", "XADD s 2 a b", "XADD s 3 a b", "XADD s 4 a b", "XGROUP CREATE s g 0",
				"XREADGROUP GROUP g c COUNT 3 STREAMS s >")
			replies := s.multi(strings.Split(c.lines, "; ")...)
			if got := replies[len(replies)-1]; got != want && !strings.HasSuffix(got, " "+want) {
				t.Errorf("version %d: %s = %s, want %s", version, c.lines, got, want)
			}
		}
	}
}

// TestContentIDs: IDMPAUTO distinguishes entries whose fields and values concatenate to the same
// bytes. A duplicate is detected across an upgrade.
func TestContentIDs(t *testing.T) {
	entries := []string{"ab c", "a bc", "c ab", "x c", "a b c d", "a d c b", "a b a b", "c d c d"}
	for _, first := range []keyspace.SemanticsVersion{keyspace.SemanticsOfRedis8 - 1, keyspace.SemanticsOfRedis8} {
		s := newFixture(t)
		for _, version := range []keyspace.SemanticsVersion{first, keyspace.SemanticsOfRedis8} {
			s.space.SetSemantics(version)
			for i, pairs := range entries {
				if got, want := s.do("XADD s IDMPAUTO p * "+pairs), fmt.Sprint(s.now, "-", i); got != want {
					t.Errorf("version %d after %d: %s is the entry %s, want %s", version, first, pairs, got, want)
				}
			}
		}
	}
}

// TestTrimmingBySize: a stream that is trimmed with ~ keeps at most one node of Redis too many.
func TestTrimmingBySize(t *testing.T) {
	for size, node := range map[int]int{1: 100, 100: 36, 1000: 4, 5000: 1} {
		s, longest := newFixture(t), 0
		for i := range 250 {
			var n int
			fmt.Sscan(s.multi("XADD s MAXLEN ~ 10 * f "+strings.Repeat("v", size), "XLEN s")[1], &n)
			if longest = max(longest, n); n < min(i+1, 10) {
				t.Fatalf("values of %d bytes: %d entries are left", size, n)
			}
		}
		if longest != 9+node {
			t.Errorf("values of %d bytes: up to %d entries, want %d", size, longest, 9+node)
		}
	}
}

// streamOfRedis88 is a DUMP of redis-server 8.8.0. XNACK has released the first entry; the others
// came with IDMP and IDMPAUTO.
const streamOfRedis88 = "" +
	"1b011000000000000000010000000000000000c34040404c114c0000001800030100010101816102000102200a05000181620204200a09f4fe3f7a10f35a000009" +
	"201d40120000e0021200022020203260190402010801ff038100005af3107a3fff0201000000030101670100010100000000000000010000000000000000000000" +
	"0000000000010001000000000000000100000000000000004064070101700201698100005af3107a3fff0110c5b282935f77a53123e1ff7a302a11f28100005af3" +
	"107a3fff0202000e00507e976631726a17"

func TestRestoreOfRedis88(t *testing.T) {
	dump, _ := hex.DecodeString(streamOfRedis88)
	v, err := rdb.DecodeUpTo(rdb.VersionMax, dump, 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	for _, payload := range [][]byte{dump, rdb.AppendPlainDump(nil, v)} { // the second has the format of 8.6
		s := newFixture(t)
		for i, want := range []string{"Bad data format", "OK"} {
			s.space.SetSemantics(keyspace.SemanticsOfRedis8 - 1 + keyspace.SemanticsVersion(i))
			if got := s.do("RESTORE s 0 hex:" + hex.EncodeToString(payload)); !strings.HasSuffix(got, want) {
				t.Fatalf("RESTORE = %s, want %s", got, want)
			}
		}
		for line, want := range map[string]string{
			"XPENDING s g - + 9":          "[[1-0  -1 1]]",
			"XINFO GROUPS s":              "consumers 0",
			"XINFO STREAM s":              "idmp-maxsize 7 pids-tracked 1 iids-tracked 2",
			"XADD s IDMP p i * x y":       "99999999999999-1",
			"XADD s IDMPAUTO p * b 2 a 1": "99999999999999-2",
		} {
			if got := s.do(line); !strings.Contains(got, want) {
				t.Errorf("%s = %s, want %s in it", line, got, want)
			}
		}
	}
}

func TestStreamsAtTheirLimits(t *testing.T) {
	for lines, want := range map[string]string{
		"XTRIM s MAXLEN ~ 0 LIMIT 1":                                          "0",
		"XIDMPRECORD s p a 1; XIDMPRECORD s p b 1; XADD s IDMP p a 3 a b":     "3-0",
		"XNACK s g FATAL IDS 1 1 FORCE; XCLAIM s g c 0 1; XPENDING s g - + 1": "[[1-0 c 0 9223372036854775807]]",
		"XNACK s g SILENT IDS 1 1 FORCE; XPENDING s g - + 1":                  "[[1-0  -1 0]]",
	} {
		replies := newFixture(t).multi(strings.Split("XADD s 1 a b; XADD s 2 a b; XGROUP CREATE s g 0; "+lines, "; ")...)
		if got := replies[len(replies)-1]; got != want {
			t.Errorf("%s = %s, want %s", lines, got, want)
		}
	}
}
