package keyspace

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/rdb"
)

// streamModel is a stream made of plain slices.
type streamModel struct {
	entries []string // "id field value ..."
	ids     []StreamID
	last    StreamID
	pending map[string][]PendingEntry // by group
	read    map[string]StreamID
}

func (m *streamModel) text() string {
	var b strings.Builder
	for _, e := range m.entries {
		b.WriteString(e + "\n")
	}
	fmt.Fprintln(&b, "last", m.last)
	for _, g := range []string{"g", "gg"} {
		fmt.Fprintln(&b, g, m.read[g])
		for _, p := range m.pending[g] {
			fmt.Fprintf(&b, "%v %s %d %d\n", p.ID, p.Consumer, p.DeliveredAtMillis, p.DeliveryCount)
		}
	}
	return b.String()
}

func streamText(c *StreamReader) string {
	var b strings.Builder
	c.Range(StreamID{}, StreamIDMax(), c.Len(), false, func(e *StreamEntry) {
		fmt.Fprintf(&b, "%v %s\n", e.ID, bytes.Join(e.FieldValuePairs, []byte(" ")))
	})
	fmt.Fprintln(&b, "last", c.LastID())
	for _, g := range c.Groups() {
		fmt.Fprintf(&b, "%s %v\n", g.Name, g.LastDeliveredID)
		c.Pending(g.Name, StreamID{}, StreamIDMax(), func(p *PendingEntry) bool {
			fmt.Fprintf(&b, "%v %s %d %d\n", p.ID, p.Consumer, p.DeliveredAtMillis, p.DeliveryCount)
			return true
		})
	}
	return b.String()
}

// streamAt returns the stream s at a revision.
func (r *rig) streamAt(rev uint64) string {
	v, err := r.space.At(0, rev)
	if err != nil {
		r.t.Fatal(err)
	}
	c, ok, err := v.Stream([]byte("s"))
	if !ok {
		r.t.Fatal("no stream", err)
	}
	return streamText(&c)
}

func findPending(list []PendingEntry, id StreamID) (int, bool) {
	return slices.BinarySearchFunc(list, id, func(p PendingEntry, id StreamID) int { return p.ID.Compare(id) })
}

func putPending(list []PendingEntry, p PendingEntry) []PendingEntry {
	at, found := findPending(list, p.ID)
	if found {
		list[at] = p
		return list
	}
	return slices.Insert(list, at, p)
}

// step does one random operation on both.
func (m *streamModel) step(r *rig, tx *Tx, s *StreamWriter) {
	group := []string{"g", "gg"}[r.rand.IntN(2)]
	consumer := []string{"a", "b", "a longer name"}[r.rand.IntN(3)]
	list := m.pending[group]
	id := StreamID{r.rand.Uint64N(m.last.Millis + 2), r.rand.Uint64N(3)}
	at, found := findPending(list, id)
	switch r.rand.IntN(12) {
	default: // several entries, mostly with the same fields
		for range 1 + r.rand.IntN(10) {
			m.last = StreamID{m.last.Millis + r.rand.Uint64N(2), m.last.Seq + 1 + r.rand.Uint64N(300)}
			pairs := [][]byte{[]byte("name"), fmt.Append(nil, r.rand.IntN(1000))}
			if r.rand.IntN(5) == 0 {
				pairs = append(pairs, fmt.Append(nil, "f", r.rand.IntN(3)), nil)
			}
			s.Add(m.last, pairs)
			m.ids = append(m.ids, m.last)
			m.entries = append(m.entries, fmt.Sprintf("%v %s", m.last, bytes.Join(pairs, []byte(" "))))
		}
	case 1:
		if len(m.ids) > 0 {
			i := r.rand.IntN(len(m.ids))
			if n := s.Delete([]StreamID{m.ids[i], {99999, 9}}); n != 1 {
				r.fail("%d entries deleted", n)
			}
			m.ids, m.entries = slices.Delete(m.ids, i, i+1), slices.Delete(m.entries, i, i+1)
		}
	case 2:
		keep := len(m.ids) - min(len(m.ids), r.rand.IntN(12))
		s.Trim(&StreamTrimOptions{MaxLen: int64(keep)})
		m.ids, m.entries = m.ids[len(m.ids)-keep:], m.entries[len(m.entries)-keep:]
	case 3, 4, 5: // deliver new entries
		from, _ := m.read[group].Next()
		first, _ := slices.BinarySearchFunc(m.ids, from, StreamID.Compare)
		ids := m.ids[first:min(first+r.rand.IntN(100), len(m.ids))]
		if len(ids) == 0 {
			return
		}
		s.Deliver(groupNow(s, group), []byte(consumer), ids, true)
		s.TouchConsumer([]byte(group), []byte(consumer), true)
		for _, id := range ids {
			list = putPending(list, PendingEntry{id, []byte(consumer), tx.Now(), 1})
		}
		m.read[group] = ids[len(ids)-1]
	case 6, 7: // acknowledge some entries from one on
		e := s.EditPending([]byte(group))
		for i := r.rand.IntN(40); i > 0 && at < len(list); i-- {
			if !e.Remove(list[at].ID) || e.Remove(list[at].ID) {
				r.fail("%v is pending, and cannot be removed once", list[at].ID)
			}
			list = slices.Delete(list, at, at+1)
		}
		e.Flush()
	case 8, 9, 10: // claim any id
		e := s.EditPending([]byte(group))
		if got := e.Find(id); (got != nil) != found {
			r.fail("%v is pending: %v, want %v", id, got != nil, found)
		}
		p := PendingEntry{id, []byte(consumer), tx.Now(), r.rand.Uint64N(5)}
		e.Put(p)
		e.Flush()
		s.TouchConsumer([]byte(group), []byte(consumer), true)
		list = putPending(list, p)
	case 11:
		s.DropConsumer([]byte(group), []byte(consumer))
		list = slices.DeleteFunc(list, func(p PendingEntry) bool { return string(p.Consumer) == consumer })
	}
	m.pending[group] = list
}

func groupNow(s *StreamWriter, name string) StreamGroup {
	c := s.Content()
	g, _ := c.Group([]byte(name))
	g.Name = []byte(name)
	return g
}

// A stream with two groups equals plain slices: now, at each revision, in a dump, and after its
// changes were undone.
func TestStreamAgainstModel(t *testing.T) {
	for seed := range uint64(8) {
		r := newRig(t, seed)
		r.space.SetSemantics(SemanticsNewest)
		m := &streamModel{pending: map[string][]PendingEntry{}, read: map[string]StreamID{}}
		var states []string
		var revs []uint64
		for i := range 120 {
			r.apply(1000+int64(i), func(tx *Tx) {
				s, err := tx.Stream([]byte("s"))
				if err != nil {
					t.Fatal(err)
				}
				s.Create()
				if i == 0 {
					for _, g := range []string{"g", "gg"} {
						s.PutGroup(&StreamGroup{Name: []byte(g)})
					}
				}
				m.step(r, tx, &s)
				c := s.Content()
				if got, want := streamText(&c), m.text(); got != want {
					r.fail("step %d:\n%s\nwant\n%s", i, got, want)
				}
				mark := tx.Mark()
				s.Add(StreamID{1 << 50, 0}, [][]byte{[]byte("name"), nil})
				s.Deliver(groupNow(&s, "g"), []byte("x"), []StreamID{{1 << 50, 0}}, true)
				s.DropGroup([]byte("gg"))
				tx.Rollback(mark)
				c = s.Content()
				if got, want := streamText(&c), m.text(); got != want {
					r.fail("after a rollback:\n%s\nwant\n%s", got, want)
				}
			})
			states, revs = append(states, m.text()), append(revs, r.store.Revision())
		}
		for i, rev := range revs {
			if got := r.streamAt(rev); got != states[i] {
				r.fail("at revision %d:\n%s\nwant\n%s", rev, got, states[i])
			}
		}
		r.apply(2000, func(tx *Tx) {
			v := tx.View()
			payload, _ := v.Dump([]byte("s"))
			d, err := tx.ParseDump(bytes.Clone(payload))
			if err != nil || d.rdbValue.Type != rdb.Stream {
				r.fail("dump: %v", err)
			}
			if err := tx.Restore([]byte("s"), d, 0, true); err != nil {
				r.fail("restore: %v", err)
			}
		})
		if got := r.streamAt(r.store.Revision()); got != m.text() {
			r.fail("restored:\n%s\nwant\n%s", got, m.text())
		}
	}
}
