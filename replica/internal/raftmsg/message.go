package raftmsg

import (
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/redoubt-db/redoubt/internal/buffers"
)

// Type is the type of a message. The numbers are part of the protocol.
type Type uint8

// The types that members handle. They ignore all others.
const (
	StaleTerm     Type = 4  // answers a message of an earlier term, and only reports the sender's term
	Ping          Type = 5  // carries a message of package readindex in Payload, unless it has a Hint
	Propose       Type = 7  // Entries for the leader; Hint is a token (see Absent), and LogTerm then the sender's term
	Append        Type = 12 // Entries that follow Index and LogTerm, and Commit
	AppendResp    Type = 13 // the sender has the log up to Index; after a rejection, Hint and LogTerm say where to try next
	Vote          Type = 14 // Index and LogTerm end the candidate's log; Hint is its ID if the leader asked it to take over
	VoteResp      Type = 15
	Heartbeat     Type = 17 // Commit; Hint and HintHigh identify the reads that it confirms
	HeartbeatResp Type = 18 // repeats both hints; from release 0.6.0 on, Commit is the last applied entry
	ReadIndex     Type = 19 // Hint and HintHigh identify the read
	ReadIndexResp Type = 20 // repeats both hints, with the Index to apply
	Transfer      Type = 23 // asks the leader to make Hint its successor; with Reject, from release 0.7.0 on, the best voter
	TimeoutNow    Type = 24 // asks the successor to start an election
	PreVote       Type = 26
	PreVoteResp   Type = 27
)

// The Hint of a Ping with which members compare their links. Its Payload is only padding, which
// package readindex cannot decode, so releases before 0.6.0 ignore these messages.
const (
	LinkProbe   = iota + 1 // travels with the entries; Index is the time at its sender
	LinkEcho               // repeats that Index; LogTerm and Commit are the sender's term and last entry
	LinkRequest            // asks a voter to probe the others with Index bytes, within Commit nanoseconds
	LinkOffer              // a quorum has answered in that time; LogTerm is the sender's term
)

// Goodbye is the Hint of a Ping whose sender has synced its log, and is about to exit. Releases
// before 0.7.0 ignore it.
const Goodbye = LinkOffer + 1

// Ahead is the Hint of a Ping whose receiver has acknowledged more entries than its leader has.
// LogTerm and Index are the leader's term and last entry. Releases before 0.12.0 ignore it.
const Ahead = Goodbye + 1

// Absent is the Hint of a Ping with which a leader refuses a proposal. Index is the token that the
// receiver has to send from now on, and Commit the nanoseconds since its return. Releases before
// 0.15.0 never get it.
const Absent = Ahead + 1

// Message is a message between two members.
type Message struct {
	Type           Type
	Reject         bool
	To, From       uint64
	Term           uint64
	LogTerm, Index uint64
	Commit         uint64
	Hint, HintHigh uint64
	Entries        []Entry
	Payload        []byte

	// The rules of deferred syncs. These travel in the fields that Raft leaves unused in each type.
	LostTerm       uint64 // in vote responses: the last term in which the voter may have lost entries
	LedTerm        uint64 // in vote responses: the last term that the voter's process has led; 0 before release 0.14.0
	MayDefer       bool   // in Heartbeat: the receiver may acknowledge entries before it has synced them
	ChecksLostTerm bool   // in vote requests: the candidate respects LostTerm
	AcceptsLoss    bool   // in vote requests: the candidate may lack acknowledged entries; never before release 0.13.0
	Recovering     bool   // in vote responses and StaleTerm: the sender may still lack lost entries; in HeartbeatResp also: its disk stalls
	Resumes        bool   // in vote responses: the voter agrees to resume without entries that no voter has

	Report Report // in HeartbeatResp, likewise in unused fields

	// In Append and Heartbeat, likewise. Both are 0 before release 0.12.0.
	TermStart     uint64 // the index of the first entry of the leader's term
	LeaderProcess uint64 // differs between the leader's processes
}

// Report is what a member says about its fitness to lead. It is zero before release 0.7.0.
type Report struct {
	IsStopping, IsLoading bool
	SyncMicros            uint32 // the recent median of its log; 0 if it is not known
}

// IsServing reports whether the member has finished its startup, and was not told to stop.
func (r Report) IsServing() bool { return !r.IsStopping && !r.IsLoading }

// SyncTime returns SyncMicros as a duration.
func (r Report) SyncTime() time.Duration { return time.Duration(r.SyncMicros) * time.Microsecond }

// Flags in the LogTerm of a HeartbeatResp.
const (
	flagStopping = 1 << iota
	flagLoading
)

// Flags in the second hint of vote requests and responses.
const (
	flagChecksLostTerm = 1 << iota
	flagRecovering
	flagResumes
	flagAcceptsLoss
)

func flag(set bool, bit uint64) uint64 {
	if set {
		return bit
	}
	return 0
}

// pack moves the named fields into those that carry them.
func (m *Message) pack() {
	switch m.Type {
	case Vote, PreVote:
		m.HintHigh = flag(m.ChecksLostTerm, flagChecksLostTerm) | flag(m.AcceptsLoss, flagAcceptsLoss)
	case VoteResp, PreVoteResp:
		m.Hint, m.HintHigh = m.LostTerm, flag(m.Recovering, flagRecovering)|flag(m.Resumes, flagResumes)
		m.LogTerm = m.LedTerm
	case Append:
		m.Hint, m.HintHigh = m.TermStart, m.LeaderProcess
	case Heartbeat:
		m.Reject = m.MayDefer
		m.Index, m.LogTerm = m.TermStart, m.LeaderProcess
	case HeartbeatResp:
		m.Index, m.LogTerm = uint64(m.Report.SyncMicros), flag(m.Report.IsStopping, flagStopping)|flag(m.Report.IsLoading, flagLoading)
		fallthrough
	case StaleTerm:
		m.Reject = m.Recovering
	case Ping:
		m.Entries = []Entry{{Data: EntryData(EntryEmpty, 0, 0, m.Payload)}}
	}
}

// unpack is the inverse of pack.
func (m *Message) unpack() {
	switch m.Type {
	case Vote, PreVote:
		m.AcceptsLoss = m.HintHigh&flagAcceptsLoss != 0
		m.ChecksLostTerm, m.HintHigh = m.HintHigh&flagChecksLostTerm != 0, 0
	case VoteResp, PreVoteResp:
		m.LostTerm = m.Hint
		m.LedTerm, m.LogTerm = m.LogTerm, 0
		m.Recovering = m.HintHigh&flagRecovering != 0
		m.Resumes = m.HintHigh&flagResumes != 0
		m.Hint, m.HintHigh = 0, 0
	case Append:
		m.TermStart, m.LeaderProcess = m.Hint, m.HintHigh
		m.Hint, m.HintHigh = 0, 0
	case Heartbeat:
		m.MayDefer, m.Reject = m.Reject, false
		m.TermStart, m.LeaderProcess = m.Index, m.LogTerm
		m.Index, m.LogTerm = 0, 0
	case HeartbeatResp:
		m.Report = Report{IsStopping: m.LogTerm&flagStopping != 0, IsLoading: m.LogTerm&flagLoading != 0, SyncMicros: uint32(m.Index)}
		m.Index, m.LogTerm = 0, 0
		fallthrough
	case StaleTerm:
		m.Recovering, m.Reject = m.Reject, false
	case Ping:
		if len(m.Entries) == 1 {
			m.Payload = m.Entries[0].Body()
		}
		m.Entries = nil
	}
}

// Bounds of the encoded size of a message without its entries, and of an entry without its data.
const (
	messageOverhead = 160
	entryOverhead   = 32
)

// SizeMax returns an upper bound of the message's share of a batch, in bytes.
func (m *Message) SizeMax() int {
	size := messageOverhead + len(m.Payload)
	for i := range m.Entries {
		size += entryOverhead + len(m.Entries[i].Data)
	}
	return size
}

// Release ends the message's references to the buffers of its entries.
func (m *Message) Release() {
	for i := range m.Entries {
		m.Entries[i].Buffer.Release()
	}
}

// AppendBatch appends a batch: 1 messages, 2 group, 4 version.
func AppendBatch(dst []byte, groupID uint64, messages []Message) []byte {
	return AppendBatchAround(dst, groupID, messages, nil)
}

// Gap is the body of an entry that belongs at an offset of an encoded batch.
type Gap struct {
	Offset int
	Body   []byte
}

// gapBytesMin is the length from which a body is worth a write of its own: one record of TLS.
const gapBytesMin = 16 << 10

// AppendBatchAround is AppendBatch without the long bodies, which it appends to gaps instead.
func AppendBatchAround(dst []byte, groupID uint64, messages []Message, gaps *[]Gap) []byte {
	for _, m := range messages {
		m.pack()
		dst = m.appendField(dst, gaps)
	}
	return appendNumber(appendNumber(dst, 2, groupID), 4, wireVersion)
}

// appendField appends a message: 1 type, 2 to, 3 from, 4 shard, 5 term, 6 log term, 7 index,
// 8 commit, 9 reject, 10 hint, 11 entries, 13 second hint.
func (m *Message) appendField(dst []byte, gaps *[]Gap) []byte {
	numbers := make([]byte, 0, messageOverhead)
	for i, v := range [...]uint64{uint64(m.Type), m.To, m.From, ShardID, m.Term, m.LogTerm, m.Index, m.Commit, flag(m.Reject, 1), m.Hint} {
		numbers = appendNumber(numbers, protowire.Number(i+1), v)
	}
	size := len(numbers) + 1 + protowire.SizeVarint(m.HintHigh)
	for i := range m.Entries {
		size += 1 + protowire.SizeBytes(m.Entries[i].wireSize())
	}
	if dst = appendLength(dst, 1, size); gaps == nil {
		dst = slices.Grow(dst, size+entryOverhead)
	}
	dst = append(dst, numbers...)
	for i := range m.Entries {
		dst = m.Entries[i].appendWire(appendLength(dst, 11, m.Entries[i].wireSize()), gaps)
	}
	return appendNumber(dst, 13, m.HintHigh)
}

// DecodeBatch appends the messages of a batch to dst, and returns the group that they are for. The
// messages do not alias b.
func DecodeBatch(dst []Message, b []byte) (messages []Message, groupID uint64, err error) {
	return Decoder{}.DecodeBatch(dst, b)
}

// Decoder gives buffers to the commands that it decodes. Both fields may be nil.
type Decoder struct {
	Pool *buffers.Pool
	// Frame holds the encoded batch. An entry that is a large part of it stays there, and takes a
	// reference. The batch can then not be decoded again.
	Frame *buffers.Buffer
}

// DecodeBatch is the function of that name, with buffers.
func (d Decoder) DecodeBatch(dst []Message, b []byte) (messages []Message, groupID uint64, err error) {
	var version uint64
	r := fieldReader{rest: b}
	for r.next() {
		switch r.number {
		case 1:
			dst = append(dst, Message{})
			r.check(dst[len(dst)-1].decode(r.bytes, d))
		case 2:
			groupID = r.value
		case 4:
			version = r.value
		}
	}
	if r.malformed || version != wireVersion {
		return nil, 0, ErrMalformed
	}
	return dst, groupID, nil
}

func (m *Message) decode(b []byte, d Decoder) error {
	r := fieldReader{rest: b}
	for r.next() {
		switch r.number {
		case 1:
			m.Type = Type(min(r.value, math.MaxUint8))
		case 2:
			m.To = r.value
		case 3:
			m.From = r.value
		case 5:
			m.Term = r.value
		case 6:
			m.LogTerm = r.value
		case 7:
			m.Index = r.value
		case 8:
			m.Commit = r.value
		case 9:
			m.Reject = r.value != 0
		case 10:
			m.Hint = r.value
		case 11:
			e, err := d.decodeEntry(r.bytes)
			r.check(err)
			m.Entries = append(m.Entries, e)
		case 13:
			m.HintHigh = r.value
		}
	}
	if m.To == 0 {
		return ErrMalformed
	}
	m.unpack()
	return r.err()
}
