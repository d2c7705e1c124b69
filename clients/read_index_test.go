package clients

import (
	"errors"
	"fmt"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// TestReadIndexQueue: batches run in the order of their requests, whatever the order of the
// responses.
func TestReadIndexQueue(t *testing.T) {
	no := errors.New("no quorum")
	type answer struct {
		of  int
		err error
		ran string // batches, those with an error in brackets
	}
	for name, answers := range map[string][]answer{
		"in order":                          {{0, nil, "0"}, {1, nil, "1"}, {2, nil, "2"}},
		"a later one covers earlier ones":   {{1, nil, "0 1"}, {0, nil, ""}, {2, nil, "2"}},
		"the last covers all":               {{2, nil, "0 1 2"}, {0, no, ""}, {1, nil, ""}},
		"an error waits for those before":   {{1, no, ""}, {0, nil, "0 (1)"}, {2, nil, "2"}},
		"errors of all":                     {{1, no, ""}, {0, no, "(0) (1)"}, {2, no, "(2)"}},
		"an error, and then all is well":    {{0, no, "(0)"}, {2, nil, "1 2"}, {1, no, ""}},
		"errors behind what is not decided": {{2, no, ""}, {1, no, ""}, {0, no, "(0) (1) (2)"}},
	} {
		var q readIndexQueue
		var asked []*readIndexRequest
		batches := make([]readBatch, 3)
		for i := range batches {
			asked = append(asked, q.add(&batches[i]))
		}
		for i, a := range answers {
			ran := ""
			q.complete(asked[a.of], a.err, func(batch *readBatch, err error) {
				n := ""
				for j := range batches {
					if batch == &batches[j] {
						n = fmt.Sprint(j)
					}
				}
				if err != nil {
					n = "(" + n + ")"
				}
				if ran != "" {
					ran += " "
				}
				ran += n
			})
			if ran != a.ran {
				t.Errorf("%s: answer %d ran %q, want %q", name, i, ran, a.ran)
			}
		}
		if len(q.requests) > 0 {
			t.Errorf("%s: %d are left", name, len(q.requests))
		}
	}
	var q readIndexQueue
	batches, ran := make([]readBatch, 2), 0
	delayed := q.add(&batches[0])
	q.add(&batches[1])
	q.runAll(func(batch *readBatch, err error) {
		if batch != &batches[ran] || err != nil {
			t.Errorf("turn %d is not the next, or has an error: %v", ran, err)
		}
		ran++
	})
	q.complete(delayed, nil, func(*readBatch, error) { t.Error("a turn ran twice") })
	if ran != 2 || len(q.requests) > 0 {
		t.Errorf("%d of 2 ran, %d are left", ran, len(q.requests))
	}
}

func TestReadOfUnnamedKeysWaitsForAllWrites(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.stepped(t)
	isUnaffected := func(args ...string) bool {
		return c.loop.isUnaffected(&readOp{session: &Session{}, cmd: n.commands.ByName[args[0]], args: simulate.Args(args...)}, false)
	}
	process.Await(t, "GET need not wait", func() bool { return isUnaffected("GET", "k") })
	if isUnaffected("DBSIZE") || isUnaffected("SORT_RO", "k", "BY", "weight*") {
		t.Error("a read of keys that it does not name may pass received writes")
	}
}
