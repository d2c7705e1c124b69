package command

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

func TestRevisionKeyAndHistory(t *testing.T) {
	runLines(t, `
		REVISION KEY a = nil
		HISTORY a = []
		SET a 1 = OK
		SET a 2 ; SET b 1 ; APPEND a x = OK ; OK ; 2
		REVISION KEY a = [create_revision 1 mod_revision 2 version 3 lease 0]
		DEL a = 1
		SET a 3 = OK
		REVISION KEY a = [create_revision 4 mod_revision 4 version 1 lease 0]
		HISTORY a = [[1-0 set 1 1] [2-0 set 2 2] [2-2 set 2x 3] [3-0 del nil 0] [4-0 set 3 1]]
		HISTORY a REV COUNT 2 = [[4-0 set 3 1] [3-0 del nil 0]]
		HISTORY a FROM 2 TO 3 = [[2-0 set 2 2] [2-2 set 2x 3] [3-0 del nil 0]]
		HISTORY a FROM 2 TO 3 REV COUNT 1 = [[3-0 del nil 0]]
		HISTORY a FROM 3 TO 2 = []
		HISTORY a FROM 9 = []
		HISTORY a TO 99 COUNT 1 = [[1-0 set 1 1]]
		HISTORY a FROM x = ERR revision is not a positive integer or out of range
		HISTORY a FROM 0 = ERR revision is not a positive integer or out of range
		HISTORY a FROM = ERR syntax error
		HISTORY a COUNT 0 = ERR value is out of range, must be positive
		HISTORY a FOO 1 = ERR syntax error
		LEASE GRANT 100 ID 9 = 9
		LEASE ATTACH 9 a = 1
		REVISION KEY a = [create_revision 4 mod_revision 5 version 2 lease 9]
	`)
}

func TestCompact(t *testing.T) {
	runLines(t, `
		COMPACT 1 = FUTUREREV required revision is a future revision
		SET a 1 = OK
		SET a 2 = OK
		DEL a = 1
		SET a 3 = OK
		COMPACT 5 = FUTUREREV required revision is a future revision
		COMPACT 3 = OK
		COMPACT 3 = COMPACTED required revision has been compacted
		COMPACT 2 = COMPACTED required revision has been compacted
		COMPACT x = ERR revision is not a positive integer or out of range
		COMPACT 0 = ERR revision is not a positive integer or out of range
		HISTORY a FROM 2 = COMPACTED required revision has been compacted
		_COMPACT-STEP 100 = OK
		HISTORY a = [[3-0 del nil 0] [4-0 set 3 1]]
		HISTORY a FROM 3 = [[3-0 del nil 0] [4-0 set 3 1]]
		COMPACT 4 = OK
		_COMPACT-STEP 1 = OK
		_COMPACT-STEP 100 = OK
		HISTORY a = [[4-0 set 3 1]]
		GET a = 3
	`)
}

// TestHistoryOfElements: versions equal those of REVISION KEY, wherever the list begins. What
// happened to a collection under another name belongs to the history of that name.
func TestHistoryOfElements(t *testing.T) {
	runLines(t, `
		HSET a f 1 g 2 = 2
		EXPIRE a 100 = 1
		HSET a f 3 = 0
		HISTORY a = [[1-0 create hash 1] [1-1 put [f 1] 2] [1-2 put [g 2] 3] [2-0 set hash 4] [3-0 put [f 3] 5]]
		HISTORY a FROM 2 = [[2-0 set hash 4] [3-0 put [f 3] 5]]
		HISTORY a FROM 3 = [[3-0 put [f 3] 5]]
		RENAME a b = OK
		HDEL b g = 1
		REVISION KEY b = [create_revision 4 mod_revision 5 version 2 lease 0]
		HISTORY b = [[4-1 set hash 1] [5-0 remove g 2]]
		HISTORY b FROM 5 = [[5-0 remove g 2]]
		HISTORY a FROM 3 = [[3-0 put [f 3] 5] [4-0 del nil 0]]
		SET b x = OK
		REVISION KEY b = [create_revision 6 mod_revision 6 version 1 lease 0]
		HISTORY b FROM 5 = [[5-0 remove g 2] [6-0 set x 1]]
		RPUSH l 1 2 = 2
		PERSIST l ; EXPIRE l 9 ; RPUSH l 3 ; RENAME l b ; RPUSH b 4 = 0 ; 1 ; 3 ; OK ; 4
		REVISION KEY b = [create_revision 8 mod_revision 8 version 2 lease 0]
		HISTORY b FROM 7 = [[8-3 set list 1] [8-4 put 4 2]]
		COMPACT 8 = OK
		_COMPACT-STEP 100 = OK
		HISTORY b = [[8-3 set list 2]]
	`)
}

// TestHistoryAcrossKeyspaces: a key's history shows what a flush or a swap of its database did to
// it.
func TestHistoryAcrossKeyspaces(t *testing.T) {
	runLines(t, `
		SET a 1 = OK
		HSET h f 1 = 1
		FLUSHDB = OK
		HISTORY a FROM 2 = [[3-0 del nil 0]]
		HISTORY h FROM 3 = [[3-0 del nil 0]]
		HISTORY never = []
		SET a 2 = OK
		> 1
		HSET a f 1 g 2 = 2
		SET a2 x = OK
		SWAPDB 0 1 = OK
		HISTORY a FROM 6 = [[7-1 set 2 1]]
		> 0
		HISTORY a = [[1-0 set 1 1] [3-0 del nil 0] [4-0 set 2 1] [7-0 set hash 3]]
		REVISION KEY a = [create_revision 5 mod_revision 5 version 3 lease 0]
		HDEL a g = 1
		HISTORY a FROM 4 = [[4-0 set 2 1] [7-0 set hash 3] [8-0 remove g 4]]
		HISTORY a FROM 4 COUNT 2 = [[4-0 set 2 1] [7-0 set hash 3]]
		HISTORY a REV COUNT 2 = [[8-0 remove g 4] [7-0 set hash 3]]
		HISTORY a FROM 4 TO 6 = [[4-0 set 2 1]]
		HISTORY a2 = [[7-0 set x 1]]
		SET b 1 ; FLUSHDB ; SET b 2 ; SET b 3 = OK ; OK ; OK ; OK
		HISTORY b FROM 9 = [[9-0 set 1 1] [9-1 del nil 0] [9-2 set 2 1] [9-3 set 3 2]]
		HISTORY b FROM 9 COUNT 3 = [[9-0 set 1 1] [9-1 del nil 0] [9-2 set 2 1]]
		HISTORY b REV COUNT 3 = [[9-3 set 3 2] [9-2 set 2 1] [9-1 del nil 0]]
		COMPACT 8 = OK
		_COMPACT-STEP 100 = OK
		HISTORY a FROM 9 = [[9-1 del nil 0]]
		COMPACT 9 = OK
		HISTORY a FROM 9 = COMPACTED required revision has been compacted
		_COMPACT-STEP 100 = OK
		HISTORY b FROM 10 = []
		HISTORY b = [[9-3 set 3 2]]
	`)
}

// TestHistoryReplaysToLaterRevisions: the changes in HISTORY, applied to the key's value at one
// revision, give its value at each later one, whatever happened to its database.
func TestHistoryReplaysToLaterRevisions(t *testing.T) {
	change := regexp.MustCompile(`\[(\d+)-\d+ \w+ (\w+) \d+\]`)
	kinds := []string{"FLUSHDB", "SWAPDB 0 1", "DEL k", "RENAME j k", "SET k %d", "SET j %d", "SET k %d"}
	for seed := range uint64(200) {
		rng, s := rand.New(rand.NewPCG(seed, 1)), newFixture(t)
		was, compacted := []string{"nil"}, 0 // the value of the key at each revision
		for i := range 60 {
			var ops []string
			for range 1 + rng.IntN(3) {
				ops = append(ops, strings.Replace(kinds[rng.IntN(len(kinds))], "%d", strconv.Itoa(i), 1))
			}
			s.db = uint32(rng.IntN(2))
			s.multi(ops...)
			s.db = 0
			if now := int(s.store.Revision()); now == len(was) {
				was = append(was, s.do("GET k"))
			}
			if now := len(was) - 1; rng.IntN(10) == 0 && now > compacted {
				compacted += 1 + rng.IntN(now-compacted)
				s.do(fmt.Sprintf("COMPACT %d", compacted))
				s.do(fmt.Sprintf("_COMPACT-STEP %d", 1+rng.IntN(30)))
			}
			from := compacted + 1 + rng.IntN(len(was)-compacted)
			reply := s.do(fmt.Sprintf("HISTORY k FROM %d", from))
			then := map[int]string{}
			for _, c := range change.FindAllStringSubmatch(reply, -1) {
				main, _ := strconv.Atoi(c[1])
				then[main] = c[2]
			}
			k := was[from-1]
			for main := from; main < len(was); main++ {
				if events, ok := then[main]; ok {
					k = events
				}
				if k != was[main] {
					t.Fatalf("seed %d, %s: HISTORY k FROM %d = %s, so k is %s at %d, want %s", seed, ops, from, reply, k, main, was[main])
				}
			}
		}
	}
}
