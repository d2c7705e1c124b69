package grouplog

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/resp"
)

type entry struct {
	ID, Name int64
	At       time.Time
}

type node struct {
	entries   []entry
	numbering Numbering
}

func (n *node) Newest(count int) []entry { return slices.Clone(n.entries[:min(count, len(n.entries))]) }
func (n *node) Reset()                   { n.entries = nil }

// reachable are the other nodes that answer.
type reachable []*node

func (nodes reachable) AskNodes(request []string, then func([]string) resp.Value) resp.Value {
	replies := []string{}
	for _, n := range nodes {
		replies = append(replies, string(Log[entry]{Entries: n, Numbering: &n.numbering}.Answer(request[2]).Text()))
	}
	return then(replies)
}

// The nodes' clocks differ, and some nodes are left out of some replies.
func TestCollectorTakesEachEntryOnce(t *testing.T) {
	r, nodes := rand.New(rand.NewPCG(1, 0)), reachable{{}, {}, {}}
	log := Log[entry]{Entries: nodes[0], Max: 40, Numbering: &Numbering{}, Compare: func(a, b entry) int { return cmp.Compare(a.ID, b.ID) },
		Identify: func(e *entry) (*int64, time.Time) { return &e.ID, e.At }}
	highest, taken := int64(-1), make([]int, 200)
	collect := func(from reachable) {
		log.Newest(from, 20, func(list []entry) resp.Value {
			for _, e := range slices.Backward(list) {
				if e.ID > highest {
					highest = e.ID
					taken[e.Name]++
				}
			}
			return resp.OK()
		})
	}
	for name := range int64(len(taken)) {
		i := r.Int64N(3)
		nodes[i].entries = slices.Insert(nodes[i].entries, 0, entry{int64(len(nodes[i].entries)), name, time.Unix(name-500*i, 0)})
		collect(nodes[1+r.IntN(3):])
	}
	if collect(nodes[1:]); slices.Min(taken) != 1 || slices.Max(taken) != 1 {
		t.Errorf("the entries were taken %v times", taken)
	}
}

// A balancer sends the collector to any node, and the others restart.
func TestAllNodesShowTheSameIDs(t *testing.T) {
	r, nodes := rand.New(rand.NewPCG(1, 0)), reachable{{}, {}, {}}
	var ids []int64 // by name
	for name := range int64(300) {
		n := nodes[r.IntN(3)]
		n.entries = slices.Insert(n.entries, 0, entry{int64(len(n.entries)), name, time.Unix(name, 0)})
		r.Shuffle(3, func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
		log := Log[entry]{Entries: nodes[0], Max: 40, Numbering: &nodes[0].numbering,
			Compare:  func(a, b entry) int { return cmp.Compare(a.ID, b.ID) },
			Identify: func(e *entry) (*int64, time.Time) { return &e.ID, e.At }}
		log.Newest(nodes[1:], 20, func(list []entry) resp.Value {
			if ids = append(ids, list[0].ID); name > 0 && ids[name] <= ids[name-1] {
				t.Fatalf("the IDs do not grow: %v", ids)
			}
			for _, e := range list {
				if e.ID != ids[e.Name] {
					t.Fatalf("entry %d had the ID %d, and now has %d", e.Name, ids[e.Name], e.ID)
				}
			}
			return resp.OK()
		})
		if r.IntN(10) == 0 {
			nodes[1] = &node{}
		}
	}
}

func TestShortRequestLeavesALongLogUnread(t *testing.T) {
	nodes := reachable{{}, {}}
	log := Log[entry]{Entries: nodes[0], Max: 5000, Numbering: &Numbering{},
		Compare:  func(a, b entry) int { return cmp.Compare(a.ID, b.ID) },
		Identify: func(e *entry) (*int64, time.Time) { return &e.ID, e.At }}
	const total = 2000
	for name := int64(total - 1); name >= 0; name-- {
		nodes[name%2].entries = append(nodes[name%2].entries, entry{name / 2, name, time.Unix(name, 0)})
	}
	for _, count := range []int{1, total, 1, total} {
		known := len(log.Numbering.ids)
		log.Newest(nodes[1:], count, func(list []entry) resp.Value {
			for i := range count {
				if want := int64(total - 1 - i); list[i].ID != want || list[i].Name != want {
					t.Fatalf("entry %d of %d is %v", i, count, list[i])
				}
			}
			return resp.OK()
		})
		if read := len(log.Numbering.ids) - known; count == 1 && read > total/4 {
			t.Errorf("a request for one entry has read %d", read)
		}
	}
}
