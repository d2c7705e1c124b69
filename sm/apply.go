package sm

import (
	"fmt"
	"iter"

	"github.com/redoubt-db/redoubt/keyspace"
)

// Apply executes committed entries, each given by its index and its data, in order. It commits them
// to Pebble together with the applied index, and does not retain the data. An error names the
// entry, and means that this replica cannot do what the others do: it must stop, and every later
// Apply returns the same error.
func (m *Machine) Apply(entries iter.Seq2[uint64, []byte]) error {
	if m.opened.Load() == nil {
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
			m.batch = m.opened.Load().store.Begin()
		}
		if err := m.applyGuarded(index, data); err != nil {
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

// commit writes the executed entries to Pebble, and then calls Options.OnApplied, so that clients
// get their replies.
func (m *Machine) commit() error {
	b := m.batch
	m.announceCompaction()
	m.saveSource()
	m.saveSlots(b)
	m.batch = nil
	m.opened.Load().space.SaveOrigins(b)
	m.x.row = m.state.append(m.x.row[:0])
	b.SetMeta(stateName, m.x.row)
	if err := b.Commit(m.index); err != nil {
		return err
	}
	m.publishSlots()
	if list, lost := m.opened.Load().space.TakeMessages(); len(list) > 0 && m.o.OnMessages != nil {
		m.o.OnMessages(list, lost)
	}
	if m.o.OnApplied != nil {
		for _, d := range m.uncommitted {
			m.o.OnApplied(d.node, d.incarnation, d.number)
		}
	}
	if m.o.OnAllApplied != nil {
		m.o.OnAllApplied()
	}
	m.uncommitted = m.uncommitted[:0]
	return nil
}

// applyGuarded executes an entry. Errors and panics stop the node, and name the entry, since the
// operator may have to skip it.
func (m *Machine) applyGuarded(index uint64, data []byte) (err error) {
	defer func() {
		reason := recover()
		if disk, ok := reason.(*keyspace.DiskError); ok {
			m.x.unlock()
			err = fmt.Errorf("entry %d: %w", index, disk.Err)
		} else if reason != nil {
			panic(fmt.Sprintf("sm: entry %d: %v; it has %s", index, reason, m.Describe(data)))
		}
	}()
	if err := m.applyEntry(data); err != nil {
		return fmt.Errorf("entry %d: %w", index, err)
	}
	return nil
}

func (m *Machine) applyEntry(data []byte) error {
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
	switch m.state.receipts[h.Node].check(h.Incarnation, h.Number) {
	case batchDuplicate:
		m.counts.duplicates.Add(1)
		m.uncommitted = append(m.uncommitted, batchID{h.Node, h.Incarnation, h.Number})
		return nil
	case batchOutOfOrder, batchStale:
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
	m.uncommitted = append(m.uncommitted, batchID{h.Node, h.Incarnation, h.Number})
	m.counts.batches.Add(1)
	m.counts.requests.Add(uint64(h.Count))
	return nil
}

func (m *Machine) incarnate(d *decoder) error {
	node, nonce := d.uvarint(), d.uint64()
	if d.bad || d.remaining() > 0 {
		return errDamaged
	}
	r := Receipt{Incarnation: m.state.receipts[node].Incarnation + 1}
	m.state.set(node, r)
	if m.o.OnIncarnation != nil {
		m.o.OnIncarnation(node, nonce, r.Incarnation)
	}
	return nil
}

// advanceLogTime moves log time towards now, the estimate of a proposer, by stepMax at most and
// never backward. The caller holds the store's lock.
func (m *Machine) advanceLogTime(now, stepMax int64) {
	s := &m.state
	s.logTime = max(s.logTime, min(now, s.logTime+stepMax))
	m.logTime.Store(s.logTime)
}
