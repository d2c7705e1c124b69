package sm

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards/slot"
)

// The internal commands of a group that is a shard, or becomes one.
const (
	// SlotsCommand changes the table: " SLOTS change data", with a slot.Change. The data of Rows and Take are a piece of an mvcc.Page, and
	// those of Join and Common are a keyspace.Common.
	SlotsCommand = " SLOTS"
	// SweepCommand deletes keys of stale slots: " SWEEP key [key ...]".
	SweepCommand = " SWEEP"
	// RelayedCommand publishes messages that came from another shard: " RELAYED channel message [channel message ...]".
	RelayedCommand = " RELAYED"
)

// The m row of the table is slotsFormat and JSON. A group that is alone has none.
const (
	slotsName   = "slots"
	slotsFormat = 1
)

// passedMax is the highest revision of a shard from which slots are taken. Clients read revisions as signed numbers.
const passedMax = 1 << 62

// Slots returns the shard's table as of the last commit, or nil if the group is alone. Any goroutine may call it.
func (m *Machine) Slots() *slot.Table { return m.slots.Load() }

// Unfit returns why a group cannot become a shard, or nil. Only the first shard may have data. It needs the store's read lock.
func Unfit(s *keyspace.Space, first, follows bool) error {
	view := s.View(0, 0, 0, false)
	all := s.Store.View()
	hasKeys := slices.ContainsFunc(all.Databases(), func(b mvcc.DatabaseBinding) bool { return all.Len(b.Keyspace) > 0 })
	switch {
	case !view.Since(keyspace.SemanticsOfShards):
		return errors.New("not all members of the group are of a version that has shards")
	case s.Slots() != nil:
		return errors.New("the group is a shard of a cluster already")
	case follows:
		return errors.New("the group follows another server: end that with REPLICAOF NO ONE")
	case len(s.EtcdURLs()) > 0:
		return errors.New("the group serves etcd's clients, which need all keys in one group: restart its members without etcd-port")
	case s.Leases.Len() > 0:
		return errors.New("the group has leases, which a cluster of several shards does not support")
	case !first && (hasKeys || len(view.Libraries()) > 0):
		return errors.New("the group has data: remove them with FLUSHALL and FUNCTION FLUSH, or start a new group")
	}
	return nil
}

// changeSlots is SlotsCommand.
func (x *execution) changeSlots(tx *keyspace.Tx) resp.Value {
	var c slot.Change
	if len(x.args) != 3 || x.queue || json.Unmarshal(x.args[1], &c) != nil || c.Time > wallMax || c.Revision > passedMax {
		return command.WrongArity(SlotsCommand)
	}
	if !tx.Since(keyspace.SemanticsOfRelease4) { // older members ignore these fields
		c.Identity, c.Table = slot.Identity{}, c.Table.WithoutIdentities()
	}
	at := slot.Moment{Revision: x.space.Store.View().Revision(), Time: tx.Now(), Random: tx.Rand()}
	mark, old := tx.Mark(), tx.Slots()
	next, err := old.Apply(&c, at)
	noted := err == nil && old != nil && next != nil && c.Op != slot.Rows && tx.Since(keyspace.SemanticsOfCopies) && tx.NoteSlots(old.Held(), next.Held())
	if err == nil {
		err = x.beside(tx, &c, next, x.args[2])
	}
	if err == nil && (noted || c.Op == slot.Take && len(tx.Changes()) > 0) { // the slots' past begins behind these changes
		at.Revision++
		next, err = old.Apply(&c, at)
	}
	if err != nil {
		tx.Rollback(mark)
		return resp.Error("ERR " + err.Error())
	}
	x.space.UseSlots(next)
	return resp.OK()
}

// beside does what a change of the table means for the rest of the state.
func (x *execution) beside(tx *keyspace.Tx, c *slot.Change, next *slot.Table, data []byte) error {
	follows := x.m.follow.Active()
	switch c.Op {
	case slot.Found:
		return Unfit(x.space, true, follows)
	case slot.Join:
		if err := Unfit(x.space, false, follows); err != nil {
			return err
		}
		return useCommon(tx, data)
	case slot.Common:
		return useCommon(tx, data)
	case slot.Want, slot.Come, slot.Give:
		if follows {
			return errors.New("slots do not move while a shard follows another server: see RAFT SHARD FOLLOW NO ONE")
		}
		if c.Op == slot.Come && next.In != nil {
			tx.Pass(next.In.Revision)
		}
	case slot.Rows, slot.Take:
		x.m.advance(c.Time, wallMax) // or a key that has expired in the source could be seen again
		return tx.Take(data, &tx.Slots().In.Slots)
	}
	return nil
}

func useCommon(tx *keyspace.Tx, data []byte) error {
	var c keyspace.Common
	if json.Unmarshal(data, &c) != nil {
		return errors.New("the users, functions and directives are damaged")
	}
	return tx.UseCommon(&c)
}

// sweep is SweepCommand.
func (x *execution) sweep(tx *keyspace.Tx) resp.Value {
	for _, key := range x.args[1:] {
		tx.Sweep(key)
	}
	return resp.OK()
}

// relayed is RelayedCommand.
func (x *execution) relayed(tx *keyspace.Tx) resp.Value {
	for i := 2; i < len(x.args); i += 2 {
		tx.Publish(x.args[i-1], x.args[i], false)
	}
	return resp.OK()
}

// endInShard follows each request of a shard. A flush has removed copied keys too, so it ends the copy.
func (x *execution) endInShard(t *slot.Table, changes []mvcc.Change, op *LocalOp) {
	if list := x.space.TakeRelayed(); len(list) > 0 && op != nil && x.m.o.Relay != nil {
		x.m.o.Relay(list)
	}
	for i := 0; t.In != nil && i < len(changes); i++ {
		if changes[i].Kind == mvcc.ChangeBind {
			t, _ = t.Apply(&slot.Change{Op: slot.Fence, Shard: t.In.Other}, slot.Moment{}) // which is never refused
			x.space.UseSlots(t)
		}
	}
}

// saveSlots puts the table into the batch, if it has changed since the last commit.
func (m *Machine) saveSlots(b *mvcc.Batch) {
	switch t := m.home.Load().space.Slots(); t {
	case m.Slots():
	case nil:
		b.DropMeta(slotsName)
	default:
		b.SetMeta(slotsName, encodeSlots(t))
	}
}

// tellSlots lets others see the table. The store has published the revisions up to it.
func (m *Machine) tellSlots() {
	if old, t := m.Slots(), m.home.Load().space.Slots(); old != t {
		if m.slots.Store(t); m.o.Slots != nil {
			m.o.Slots(old, t)
		}
	}
}

func encodeSlots(t *slot.Table) []byte { return append([]byte{slotsFormat}, slot.Encode(t)...) }

func decodeSlots(row []byte) (t *slot.Table, err error) {
	if len(row) == 0 {
		return nil, nil
	}
	if row[0] != slotsFormat {
		return nil, fmt.Errorf("sm: slots of format %d, where %d is known: %w", row[0], slotsFormat, ErrNewer)
	}
	if err := json.Unmarshal(row[1:], &t); err != nil {
		return nil, fmt.Errorf("sm: damaged row of slots: %w", err)
	}
	return t, nil
}

// doubtSlots keeps a restored shard from serving, since its slots may have moved after the backup.
func doubtSlots(meta map[string][]byte) error {
	t, err := decodeSlots(meta[slotsName])
	if t != nil {
		t, err = t.Apply(&slot.Change{Op: slot.Doubt}, slot.Moment{})
		meta[slotsName] = encodeSlots(t)
	}
	return err
}
