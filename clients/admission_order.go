package clients

import (
	"hash/maphash"

	"github.com/redoubt-db/redoubt/clients/internal/stores"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/sm"
)

// In a cache, the writes of a key take effect in the order of their arrival, even if some were set
// aside. Otherwise a late client would bring back an old value:
//
//	SET k 1 is set aside   then DEL k arrives      DEL runs, and SET k 1 only gets its reply
//	SET k 1 is set aside   then APPEND k arrives   SET k 1 is recalled, and runs first

// overwrittenKeys are the keys of a session's waiting stores that later writes have overwritten.
type overwrittenKeys struct {
	hashes       map[uint64]bool
	endOffset    int64 // of the input that was set aside; see readConfirmation
	failureCount int64 // writeAdmission.failedWrites at that time
}

func (a *writeAdmission) keyHash(db uint32, key []byte) uint64 {
	return maphash.Bytes(a.keySeed, key) + uint64(db)
}

func (a *writeAdmission) keyHashes(keys []stores.Key) (hashes []uint64) {
	for _, key := range keys {
		hashes = append(hashes, a.keyHash(key.DB, []byte(key.Name)))
	}
	return hashes
}

// followsSetAside is called for a write that is about to be staged. It reports whether that has to
// wait for an earlier store, which is then the next in the queue.
func (a *writeAdmission) followsSetAside(s *Session, e *commandEntry, args [][]byte) bool {
	if !a.waiting.HasKeys() {
		return false
	}
	commands, overwrites := []queuedCommand{{e, args}}, e.StoreKind != nil && e.StoreKind(args).Overwrites()
	if s.transaction.queued != nil {
		commands = s.transaction.queued.commands
	}
	hashes := []uint64{}
	for _, q := range commands {
		writes := q.cmd.Write != nil && (q.cmd.Writes() || q.cmd.RunsScript())
		positions := q.cmd.Keys.Positions(nil, q.args)
		// These may write keys that they do not name, or those of another database.
		if q.cmd.Flags&command.SelectsDB != 0 || writes && (len(positions) == 0 || q.cmd.FullName == "move" || q.cmd.FullName == "copy") {
			hashes = nil
			break
		}
		for i := 0; writes && i < len(positions); i++ {
			hashes = append(hashes, a.keyHash(s.db, q.args[positions[i]]))
		}
	}
	return a.waiting.BeforeWrite(hashes, overwrites, s.admission.sinceNanos)
}

// isOverwritten reports whether a store that ends at an offset of the input need not run. After a
// failed write, nobody knows whether the later write was applied.
func (a *writeAdmission) isOverwritten(s *Session, db uint32, key []byte, offset int64) bool {
	o := &s.admission.overwritten
	return o.hashes != nil && offset <= o.endOffset && o.failureCount == a.failedWrites() && o.hashes[a.keyHash(db, key)]
}

// answersOverwritten replies to a store that need not run, and reports whether it did. The reply
// follows the write that has overwritten the key, since it goes through the same batches.
func (a *writeAdmission) answersOverwritten(s *Session, e *commandEntry, args [][]byte) bool {
	if e.StoreKind == nil || !a.isOverwritten(s, s.db, args[1], s.readConfirmation.commandOffset) {
		return false
	}
	s.admission.hasBegun = true
	op := s.stageOp(sm.OpReply, s.owner())
	op.IsOverwritten, op.ReadyReplies = true, [][]byte{stores.ReplyTo(e.StoreKind(args)).Encode(s.proto)}
	s.pending.writes++
	return true
}

// failedWrites counts this node's batches that have failed, and its requests that were rejected.
func (a *writeAdmission) failedWrites() int64 {
	return a.failureCount.Load() + a.svc.machine.RejectedRequests()
}

// confirmOverwritten returns the reply for an op of answersOverwritten, once the write that was to
// overwrite the key is decided.
func (a *writeAdmission) confirmOverwritten(s *Session, op *sm.LocalOp, reply []byte) []byte {
	if s.admission.overwritten.failureCount == a.failedWrites() {
		return reply
	}
	return commit.OutcomeUnknown.Encode(op.Proto)
}
