package sm

import (
	"fmt"
	"iter"

	"github.com/redoubt-db/redoubt/keyspace"
)

// Apply executes committed entries, each given by its index and its data, in order. It commits them to Pebble together with the applied index, and keeps
// no data. An error, which names the entry, means that this replica cannot do what the others do: it must stop, and every later Apply returns the same
// error.
func (m *Machine) Apply(entries iter.Seq2[uint64, []byte]) error {
	if m.home.Load() == nil {
		return errClosed
	}
	if m.failed == nil {
		m.failed = m.apply(entries)
	}
	return m.failed
}

func (m *Machine) apply(entries iter.Seq2[uint64, []byte]) error {
	bytes := 0
	for index, data := range entries {
		if index <= m.index {
			return fmt.Errorf("sm: entry %d comes after entry %d", index, m.index)
		}
		if m.batch == nil {
			m.batch = m.home.Load().store.Begin()
		}
		if err := m.guarded(index, data); err != nil {
			return err
		}
		m.index = index
		m.counts.entries.Add(1)
		m.counts.bytes.Add(uint64(len(data)))
		if bytes += len(data); max(bytes, m.batch.Bytes()) >= commitBytesMax {
			if err := m.commit(); err != nil {
				return err
			}
			bytes = 0
		}
	}
	if m.batch == nil {
		return nil
	}
	return m.commit()
}

// commit writes to Pebble what was executed, and then calls Applied, so that clients get their replies.
func (m *Machine) commit() error {
	b := m.batch
	m.tellPlace()
	m.saveSlots(b)
	m.batch = nil
	m.home.Load().space.SaveOrigins(b)
	m.x.row = m.state.append(m.x.row[:0])
	b.SetMeta(stateName, m.x.row)
	if err := b.Commit(m.index); err != nil {
		return err
	}
	m.tellSlots()
	if list, lost := m.home.Load().space.TakeNews(); len(list) > 0 && m.o.Said != nil {
		m.o.Said(list, lost)
	}
	if m.o.Applied != nil {
		for _, d := range m.done {
			m.o.Applied(d.node, d.incarnation, d.number)
		}
	}
	if m.o.AllApplied != nil {
		m.o.AllApplied()
	}
	m.done = m.done[:0]
	return nil
}

// guarded executes an entry. Its errors and panics stop the node, and name the entry, since the operator may have to skip it.
func (m *Machine) guarded(index uint64, data []byte) (err error) {
	defer func() {
		reason := recover()
		if disk, ok := reason.(*keyspace.DiskError); ok {
			m.x.unlock()
			err = fmt.Errorf("entry %d: %w", index, disk.Err)
		} else if reason != nil {
			panic(fmt.Sprintf("sm: entry %d: %v; it has %s", index, reason, m.Describe(data)))
		}
	}()
	if err := m.entry(data); err != nil {
		return fmt.Errorf("entry %d: %w", index, err)
	}
	return nil
}

func (m *Machine) entry(data []byte) error {
	d := &m.x.d
	*d = decoder{b: data}
	kind, err := d.preamble(m.KnownSemantics())
	if err != nil {
		return err
	}
	if kind == entryIncarnate {
		return m.incarnate(d)
	}
	h, err := d.header()
	if err != nil {
		return err
	}
	switch m.state.receipts[h.Node].judge(h.Incarnation, h.Number) {
	case duplicate:
		m.counts.duplicates.Add(1)
		m.done = append(m.done, batchID{h.Node, h.Incarnation, h.Number})
		return nil
	case early, void:
		m.counts.refused.Add(1)
		return nil
	}
	var local *Local
	if m.o.Local != nil {
		local = m.o.Local(h.Node, h.Incarnation, h.Number)
	}
	if err := m.x.run(h, local); err != nil {
		return err
	}
	m.state.set(h.Node, Receipt{h.Incarnation, h.Number})
	m.done = append(m.done, batchID{h.Node, h.Incarnation, h.Number})
	m.counts.batches.Add(1)
	m.counts.requests.Add(uint64(h.Count))
	return nil
}

func (m *Machine) incarnate(d *decoder) error {
	node, nonce := d.uvarint(), d.uint64()
	if d.bad || d.left() > 0 {
		return errDamaged
	}
	r := Receipt{Incarnation: m.state.receipts[node].Incarnation + 1}
	m.state.set(node, r)
	if m.o.Incarnated != nil {
		m.o.Incarnated(node, nonce, r.Incarnation)
	}
	return nil
}

// advance moves log time towards now, the estimate of a proposer, by stepMax at most and never backward. It needs the store's lock.
func (m *Machine) advance(now, stepMax int64) {
	s := &m.state
	s.logTime = max(s.logTime, min(now, s.logTime+stepMax))
	m.logTime.Store(s.logTime)
}
