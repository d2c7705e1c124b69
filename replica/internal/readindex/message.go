package readindex

import (
	"encoding/binary"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// messageKind is the type of a message. The numbers are part of the protocol between members.
type messageKind uint64

const (
	kindRequest messageKind = 1 // reader to leader and voters: process, seq
	kindAnswer  messageKind = 2 // the reply: process, seq, term; from the leader also index and voters
	kindRenew   messageKind = 3 // leader to all: term, round, promise; with a grant also process, stamp, lease and index
	kindAck     messageKind = 4 // the reply: term, round, process, stamp, flags
	kindRelease messageKind = 5 // leader to all: term, round
)

// ackFlags are the facts that a kindAck reports.
type ackFlags uint64

const (
	flagPromised ackFlags = 1 << iota // the sender made the promise that the round asked for
	flagWants                         // the sender wants a lease
	flagHolds                         // the sender holds a lease
	flagLeader                        // in a kindRequest: the sender takes the receiver for the leader
)

// votersMax bounds the list in a message. A larger group uses Raft's ReadIndex.
const votersMax = 64

// message is a message of this package. It travels as the payload of a Ping, which members before
// 0.4.0 ignore.
type message struct {
	kind             messageKind
	flags            ackFlags
	term             uint64
	processID        uint64        // random id of the reader's or the holder's process
	readSeq          uint64        // number of a read in that process
	indexToApply     uint64        // what the reader or holder has to apply
	roundSentAt      time.Duration // the leader's clock when it sent the renewal; it also identifies the round
	noVoteDuration   time.Duration // how long the receiver is asked not to vote; 0 if it is not asked
	holderClockAtAck time.Duration // the holder's clock when it sent an acknowledgement
	leaseDuration    time.Duration // how long after holderClockAtAck the receiver may read locally; 0 revokes its lease
	voters           []uint64
}

// encode returns the fields as varints, in their order.
func (m *message) encode() []byte {
	b := make([]byte, 0, 64)
	for _, n := range [...]uint64{
		uint64(m.kind), uint64(m.flags), m.term, m.processID, m.readSeq, m.indexToApply,
		uint64(m.roundSentAt), uint64(m.noVoteDuration), uint64(m.holderClockAtAck), uint64(m.leaseDuration), uint64(len(m.voters)),
	} {
		b = binary.AppendUvarint(b, n)
	}
	for _, voter := range m.voters {
		b = binary.AppendUvarint(b, voter)
	}
	return b
}

// decode is the inverse of encode. It ignores further bytes, which a later version may add.
func decode(b []byte) (m message, ok bool) {
	ok = true
	next := func() uint64 {
		n, size := binary.Uvarint(b)
		if size <= 0 {
			ok = false
			return 0
		}
		b = b[size:]
		return n
	}
	m.kind = messageKind(next())
	m.flags = ackFlags(next())
	m.term = next()
	m.processID = next()
	m.readSeq = next()
	m.indexToApply = next()
	m.roundSentAt = time.Duration(next())
	m.noVoteDuration = time.Duration(next())
	m.holderClockAtAck = time.Duration(next())
	m.leaseDuration = time.Duration(next())
	count := next()
	if count > votersMax {
		return message{}, false
	}
	for range count {
		m.voters = append(m.voters, next())
	}
	return m, ok
}

func (t *Tracker) post(to uint64, m message) {
	t.o.Send(raftmsg.Message{Type: raftmsg.Ping, From: t.o.SelfID, To: to, Payload: m.encode()})
}
