package sm

import (
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// Limits of the memory that an idle Local keeps.
const (
	localOpsKeepMax   = 16 << 10 // ops, and arguments
	localBytesKeepMax = 1 << 20  // bytes of replies, and of the arena
)

// OwnReply is the length from which the receiver of a reply may keep its part of Local.Out, since Reset does not use so long a buffer again.
const OwnReply = 2 * localBytesKeepMax

// OpKind is the kind of an op of a Local.
type OpKind uint8

const (
	OpRequest OpKind = iota + 1 // the next request of the entry
	OpRead                      // a read that rides behind the requests in front of it
	OpReply                     // a ready reply, which keeps its place between the others
)

// Local is the data that a node keeps beside a batch of its own: the clients that wait for the replies, and reads that ride along. The replies are there
// when Options.Applied is called for the batch. The server owns and pools it; the Machine uses it only between Options.Local and Options.Applied.
type Local struct {
	Ops []LocalOp
	Out []byte // the encoded replies, in the order of Ops

	bytes  []byte
	argv   [][]byte
	client string // of the requests that are appended next: see Credit
}

// LocalOp is an operation that a client waits for. It gets one reply. A batch has thousands, and they pass through the caches of two
// processors. So an op is kept small, and what a plain write needs comes first.
type LocalOp struct {
	Owner any // the receiver of the reply, such as a session. Only the server uses it
	Spec  *command.Spec
	Proto resp.Protocol
	Kind  OpKind

	Again    bool // OpRequest: a command that waits is tried again
	Patient  bool // the owner runs long reads itself, or calls DropKept
	OwnArgs  bool // Args stay valid without CopyArgs. Only the server uses it
	Discreet bool // OpRead: see keyspace.View
	Chained  bool // it is in the chain of an earlier op of this batch: see AppendChain
	Trial    bool // OpRequest: it may be undone. Only the server uses it
	Blocked  bool // set by the Machine: the command found nothing, so its client waits; the reply is for a client that may not wait

	End   int        // set by the Machine: where this op's reply ends in Out
	Rev   uint64     // set by the Machine: the main revision the request took, 0 for none
	Late  *LateRead  // set by the Machine: this OpRead was put off, since it is long or the replies of the batch are
	Long  *LongReply // set by the Machine: the beginning of a long reply to a request; Out has its end. Nil: Out has all of it
	Large *Large     // OpRequest: nil unless the request is large

	Cache any   // the cache in which the client keeps replies, or nil: see Options.Cached
	Told  int32 // how many changes of the request the caches know of already. Only the server uses it

	// OpRead runs Spec.Read on the state at its place, with the store's lock held, so it must be short. Args must be made by CopyArgs.
	DB   uint32
	Seed uint64 // of the view's random numbers
	Args [][]byte

	Ready [][]byte // encoded replies that the server has made: that of an OpReply if a client waits for it, or those of the slots of a MULTI, in order
}

// LateRead says on which state the server runs a read that was put off. It has one of the two.
type LateRead struct {
	Place Place
	Kept  *keyspace.KeptKeys
}

// LongReply is the beginning of a reply, in order. The server may keep the pieces.
type LongReply struct {
	Pieces [][]byte
	Reads  map[int]*LocalOp // that were put off, by the piece behind which their reply belongs
}

// Place is the place of a read in the log: behind a main revision, at a log time in milliseconds. See Machine.Behind.
type Place struct {
	Rev uint64
	Now int64
}

// Reset makes l ready for the next batch. Slices that Copy and CopyArgs returned are not valid any more.
func (l *Local) Reset() {
	clear(l.Ops)
	clear(l.argv)
	l.Ops, l.argv = l.Ops[:0], l.argv[:0]
	l.Out, l.bytes = l.Out[:0], l.bytes[:0]
	l.client = ""
	if cap(l.Ops) > localOpsKeepMax {
		l.Ops = nil
	}
	if cap(l.argv) > localOpsKeepMax {
		l.argv = nil
	}
	if cap(l.Out) > localBytesKeepMax {
		l.Out = nil
	}
	if cap(l.bytes) > localBytesKeepMax {
		l.bytes = nil
	}
}

// Copy copies b into l, where it stays until Reset.
func (l *Local) Copy(b []byte) []byte {
	// If bytes grows, earlier copies stay valid in the old array.
	from := len(l.bytes)
	l.bytes = append(l.bytes, b...)
	return l.bytes[from:len(l.bytes):len(l.bytes)]
}

// CopyArgs copies the arguments of a command into l, where they stay until Reset.
func (l *Local) CopyArgs(args [][]byte) [][]byte {
	from := len(l.argv)
	for _, a := range args {
		l.argv = append(l.argv, l.Copy(a))
	}
	return l.argv[from:len(l.argv):len(l.argv)]
}
