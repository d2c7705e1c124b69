package sm

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"iter"

	"github.com/redoubt-db/redoubt/keyspace"
)

// A member accepts a request by the state that it has applied. Waiting until that is known to be
// current would cost a round trip, and never end at a member that stays behind. So the request says
// what its member has assumed, and apply rejects it if that no longer holds:
//
//	users at serial 8    shop gets another password
//	shop at 7, new login, SET a 1    rejected
//	shop at 7, SET b 1               applied: a connection outlives its password
//
// A rejected request has no effect and no reply. Its member now has the state that it lacked, and
// refuses the request or proposes it again. The encoding precedes one request:
//
//	requestPrecondition, flags, serial of users, [user], [hash of slots]

// The flags of a precondition.
const (
	assumesLogin = 1 << iota
	namesUser    // otherwise it is the default user
	assumesSlots
)

// Precondition is what a member has assumed for a request. The zero value is none.
type Precondition struct {
	IsSet       bool
	ChecksLogin bool   // the user has lost no password, and was not disabled
	User        string // has lost no permission
	UsersSerial uint64 // the serial of the users that the member has checked
	ServedHash  uint64 // unless it is 0, the shard still has this slot.Table.ServedHash
}

// Append appends the precondition of the next request, after the name of its client. The state has
// to be at keyspace.SemanticsOfPreconditions.
func (p *Precondition) Append(dst []byte) []byte {
	if !p.IsSet {
		return dst
	}
	flagsOffset := len(dst) + 1
	dst = binary.AppendUvarint(append(dst, requestPrecondition, 0), p.UsersSerial)
	if p.ChecksLogin {
		dst[flagsOffset] |= assumesLogin
	}
	if p.User != keyspace.DefaultUser {
		dst = append(binary.AppendUvarint(dst, uint64(len(p.User))), p.User...)
		dst[flagsOffset] |= namesUser
	}
	if p.ServedHash != 0 {
		dst = binary.AppendUvarint(dst, p.ServedHash)
		dst[flagsOffset] |= assumesSlots
	}
	return dst
}

// UsersSerial returns the serial of the users that Options.OnUsersChanged has got. ok means that
// all later losses are recorded, so a precondition may name it. Any goroutine may call it.
func (m *Machine) UsersSerial() (serial uint64, ok bool) {
	next := m.nextUsersSerial.Load()
	return next - 1, next != 0 && m.Semantics() >= uint64(keyspace.SemanticsOfPreconditions)
}

// publishUsersSerial follows each call of Options.OnUsersChanged.
func (m *Machine) publishUsersSerial(s *keyspace.Space) {
	if next := s.UsersSerial() + 1; next != m.nextUsersSerial.Load() && m.Semantics() >= uint64(keyspace.SemanticsOfPreconditions) {
		m.nextUsersSerial.Store(next)
	}
}

// precondition reads one after its kind, and reports whether it holds. Without a space it does.
func (d *decoder) precondition(s *keyspace.Space) (holds bool) {
	flags, serial, user := d.byte(), d.uvarint(), []byte(keyspace.DefaultUser)
	var servedHash uint64
	if flags&namesUser != 0 {
		user = d.bytes()
	}
	if flags&assumesSlots != 0 {
		servedHash = d.uvarint()
	}
	if flags&^(assumesLogin|namesUser|assumesSlots) != 0 {
		d.fail()
	}
	if s == nil {
		return true
	}
	lostRights, lostLogin := s.UserLostSince(user, serial)
	return !lostRights && !(lostLogin && flags&assumesLogin != 0) && (servedHash == 0 || servedHash == s.Slots().ServedHash())
}

// reject skips the request whose kind was just read.
func (e *batchExecutor) reject(tx *keyspace.Tx, op *LocalOp, kind byte) error {
	d := &e.decoder
	if !tx.Since(keyspace.SemanticsOfPreconditions) {
		return fmt.Errorf("%w: a precondition before its semantics version", errDamaged)
	}
	if kind == requestChainFirst {
		e.skippingChain = false
	}
	if kind == requestChainFirst || kind == requestChainNext || kind == requestRemoval {
		kind = d.byte()
	}
	e.current.kind = d.skipFootprint(kind)
	from, isResult := d.offset-1, kind == requestResult || kind == requestLongResult
	if isResult {
		head := *d
		job := head.uint64()
		d.skipJobRequest(kind)
		tx.DropStaged(job)
		tx.Unlock(job)
		e.machine.notifyKeyLocks(job, nil, false)
	} else {
		e.skipRequest(e.current.kind)
	}
	switch {
	case d.malformed:
		return errDamaged
	case op == nil:
	case isResult:
		op.LargeState.Rejected = true
	default:
		op.LargeState = &LargeOpState{Rejected: true, RequestCopy: bytes.Clone(d.b[from:d.offset])}
	}
	return nil
}

// CommandsOf yields the database and the arguments of each command in a LargeOpState.RequestCopy.
func CommandsOf(request []byte) iter.Seq2[uint32, [][]byte] {
	return func(yield func(uint32, [][]byte) bool) {
		d := decoder{b: request}
		for n, isMulti := d.skipToOps(d.byte()); n > 0; n-- {
			if (!isMulti || d.byte() == opCommand) && !yield(d.command(nil)) {
				return
			}
		}
	}
}
