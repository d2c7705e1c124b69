package sm

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// The internal commands of a group that is a shard, or becomes one.
const (
	// SlotsCommand changes the table: " SLOTS change data", with a slot.Change. The
	// data of ImportPage and CommitImport are a piece of an mvcc.CopyPage, and those of JoinCluster
	// and SyncCommon are a keyspace.ClusterWideState.
	SlotsCommand = " SLOTS"
	// SweepCommand deletes keys of stale slots: " SWEEP key [key ...]".
	SweepCommand = " SWEEP"
	// RelayedCommand publishes messages that came from another shard: " RELAYED channel message
	// [channel message ...]".
	RelayedCommand = " RELAYED"
	// RelayedOnceCommand is RelayedCommand for a request that may be repeated. It has a header
	// before the first channel: a keyspace.RelayID, and a byte for each message that is 1 for
	// SPUBLISH. The reply has the number of receivers of each message.
	RelayedOnceCommand = " RELAYED-ONCE"
)

// The meta row of the table is slotsFormat and JSON. A standalone group has none.
const (
	slotsName   = "slots"
	slotsFormat = 1
)

// sourceRevisionMax is the highest revision of a shard from which slots are imported. Clients read
// revisions as signed numbers.
const sourceRevisionMax = 1 << 62

// Slots returns the shard's table as of the last commit, or nil if the group is standalone. Any
// goroutine may call it.
func (m *Machine) Slots() *slot.Table { return m.slotTable.Load() }

// CheckShardEligible returns why a group cannot become a shard, or nil. Only the first shard may
// have data. It needs the store's read lock.
func CheckShardEligible(s *keyspace.Space, first, isReplica bool) error {
	view := s.View(0, 0, 0, false)
	all := s.Store.View()
	hasKeys := slices.ContainsFunc(all.Databases(), func(b mvcc.DatabaseBinding) bool { return all.Len(b.Keyspace) > 0 })
	switch {
	case !view.Since(keyspace.SemanticsOfShards):
		return errors.New("not all members of the group are of a version that has shards")
	case s.Slots() != nil:
		return errors.New("the group is a shard of a cluster already")
	case isReplica:
		return errors.New("the group follows another server: end that with REPLICAOF NO ONE")
	case len(s.EtcdURLs()) > 0:
		return errors.New("the group serves etcd's clients, which need all keys in one group: restart its members without etcd-port")
	case s.Leases.Len() > 0:
		return errors.New("the group has leases, which a cluster of several shards does not support")
	case !first && (hasKeys || len(view.Libraries()) > 0 || len(view.Indexes()) > 0):
		return errors.New("the group has data: remove them with FLUSHALL and FUNCTION FLUSH, or start a new group")
	}
	return nil
}

// changeSlots executes SlotsCommand.
func (e *batchExecutor) changeSlots(tx *keyspace.Tx) resp.Value {
	var c slot.Change
	if len(e.args) != 3 || e.current.isMultiCommand || json.Unmarshal(e.args[1], &c) != nil ||
		c.Time > wallMax || c.Revision > sourceRevisionMax {
		return command.WrongArity(SlotsCommand)
	}
	if !tx.Since(keyspace.SemanticsOfShardIdentities) { // older members ignore these fields
		c.GroupIdentity, c.Table = slot.GroupIdentity{}, c.Table.WithoutIdentities()
	}
	if !tx.Since(keyspace.SemanticsOfWholeDatabases) {
		if c.Databases = nil; c.Table != nil {
			c.Table.DividedDatabases = nil
		}
	}
	if !tx.Since(keyspace.SemanticsOfEmptiedShards) {
		c.Predecessor = 0
	}
	at := slot.ApplyContext{Revision: e.space.Store.View().Revision(), LogTimeMillis: tx.Now(), Random: tx.Rand()}
	mark, old := tx.Mark(), tx.Slots()
	next, err := old.Apply(&c, at)
	noted := err == nil && old != nil && next != nil && c.Op != slot.ImportPage && tx.Since(keyspace.SemanticsOfCopies) &&
		tx.RecordSlotChanges(old.Owned(), next.Owned())
	if err == nil {
		err = e.applySlotEffects(tx, &c, next, e.args[2])
	}
	if err == nil && (noted || c.Op == slot.CommitImport && len(tx.Changes()) > 0) { // the history of the slots begins after these changes
		at.Revision++
		next, err = old.Apply(&c, at)
	}
	if err != nil {
		tx.Rollback(mark)
		return resp.Error("ERR " + err.Error())
	}
	e.space.SetSlots(next)
	return resp.OK()
}

// applySlotEffects applies the effects of a table change on the rest of the state.
func (e *batchExecutor) applySlotEffects(tx *keyspace.Tx, c *slot.Change, next *slot.Table, data []byte) error {
	isReplica := e.machine.replicationSource.Active()
	switch c.Op {
	case slot.CreateCluster:
		return CheckShardEligible(e.space, true, isReplica)
	case slot.JoinCluster:
		if err := CheckShardEligible(e.space, c.Predecessor != 0, isReplica); err != nil {
			return err
		}
		if c.Predecessor != 0 { // until it was claimed, the group accepted keys of any slots
			tx.FlushAll()
		}
		return applyCommon(tx, data)
	case slot.SyncCommon:
		return applyCommon(tx, data)
	case slot.RequestSlots, slot.BeginImport, slot.HandOff:
		if isReplica {
			return errors.New("slots do not move while a shard follows another server: see RAFT SHARD FOLLOW NO ONE")
		}
		if c.Op == slot.BeginImport && next.Import != nil {
			tx.SkipRevisions(next.Import.Revision)
		}
	case slot.ImportPage, slot.CommitImport:
		e.machine.advanceLogTime(c.Time, wallMax) // otherwise a key that has expired in the source could reappear
		return tx.ApplyCopiedChanges(data, &tx.Slots().Import.Slots)
	}
	return nil
}

func applyCommon(tx *keyspace.Tx, data []byte) error {
	var c keyspace.ClusterWideState
	if json.Unmarshal(data, &c) != nil {
		return errors.New("the users, functions and directives are damaged")
	}
	return tx.ApplyCommon(&c)
}

// sweep executes SweepCommand.
func (e *batchExecutor) sweep(tx *keyspace.Tx) resp.Value {
	for _, key := range e.args[1:] {
		tx.Sweep(key)
	}
	return resp.OK()
}

// relayed executes RelayedCommand.
func (e *batchExecutor) relayed(tx *keyspace.Tx) resp.Value {
	for i := 2; i < len(e.args); i += 2 {
		tx.Publish(e.args[i-1], e.args[i], false)
	}
	return resp.OK()
}

// relayedOnce executes RelayedOnceCommand.
func (e *batchExecutor) relayedOnce(tx *keyspace.Tx) resp.Value {
	if len(e.args) < 2 || len(e.args) != 2+2*(len(e.args[1])-keyspace.RelayIDBytes) {
		return command.WrongArity(RelayedOnceCommand)
	}
	isNew, group := keyspace.AcceptRelay(tx, keyspace.DecodeRelayID(e.args[1])), keyspace.GroupSubscribers(tx)
	var counts []resp.Value
	for i, kind := range e.args[1][keyspace.RelayIDBytes:] {
		channel, payload := e.args[2+2*i], e.args[3+2*i]
		if isNew {
			tx.Publish(channel, payload, kind == 1)
		}
		if group != nil && e.local != nil {
			counts = append(counts, resp.Int(group.Receivers(channel, kind == 1)))
		}
	}
	return resp.Array(counts...)
}

// afterShardRequest runs after each request of a shard. A flush also removes imported keys, so it
// aborts the import.
func (e *batchExecutor) afterShardRequest(t *slot.Table, changes []mvcc.Change, op *LocalOp) {
	if list := e.space.TakeRelayed(); len(list) > 0 && op != nil {
		op.Relayed = list
	}
	for i := 0; t.Import != nil && i < len(changes); i++ {
		if changes[i].Kind == mvcc.ChangeBind {
			t, _ = t.Apply(&slot.Change{Op: slot.Fence, Shard: t.Import.Peer}, slot.ApplyContext{}) // Fence is never refused
			e.space.SetSlots(t)
		}
	}
}

// saveSlots puts the table into the batch, if it has changed since the last commit.
func (m *Machine) saveSlots(b *mvcc.Batch) {
	switch t := m.currentStore.Load().space.Slots(); t {
	case m.Slots():
	case nil:
		b.DropMeta(slotsName)
	default:
		b.SetMeta(slotsName, encodeSlots(t))
	}
}

// publishSlots makes the table visible to other goroutines. The store has already published the
// revisions up to it.
func (m *Machine) publishSlots() {
	if old, t := m.Slots(), m.currentStore.Load().space.Slots(); old != t {
		if m.slotTable.Store(t); m.o.OnSlotsChanged != nil {
			m.o.OnSlotsChanged(old, t)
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

// suspendSlots keeps a restored shard from serving, since its slots may have moved after the
// backup.
func suspendSlots(meta map[string][]byte) error {
	t, err := decodeSlots(meta[slotsName])
	if t != nil {
		t, err = t.Apply(&slot.Change{Op: slot.Suspend}, slot.ApplyContext{})
		meta[slotsName] = encodeSlots(t)
	}
	return err
}
