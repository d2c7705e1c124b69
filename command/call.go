package command

import (
	"slices"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// args are a command's arguments, the name first. They alias the request.
type args [][]byte

// ReadCall is one execution of a reading command.
type ReadCall struct {
	args
	View  *keyspace.View
	Proto resp.Protocol // for the few replies whose shape, not only encoding, depends on it
	Woken bool          // the client has waited for its keys: one of another type counts as absent
	reply resp.Reply

	Scripting *Scripting   // for commands that run scripts
	Caller                 // the user who runs the script
	Timed     *TimedScript // for read-only scripts; may be nil
	inScript  bool         // a script runs this command
	room      []resp.Value

	allowance mvcc.Allowance
	Budget    keyspace.Budget // of the request's reads
}

// Within limits the memory that the reply takes; 0 is no limit. A larger reply panics with mvcc.ErrAllowance or resp.ErrTooLong.
func (c *ReadCall) Within(bytes int64) {
	if c.reply.Most = bytes; bytes == 0 {
		return
	}
	c.allowance = mvcc.Allow(bytes)
	c.View.Within(&c.allowance)
}

// WriteCall is one execution of a writing command.
type WriteCall struct {
	args
	Tx    *keyspace.Tx
	Proto resp.Protocol // affects the shape of the reply only, never what is written

	// Audience counts the listeners of a channel on the node that replies. It is nil on nodes that build no reply, so what is written must
	// not depend on it.
	Audience func(channel []byte, sharded bool) int64

	Scripting *Scripting // for commands that run scripts
	Caller               // the user who runs the script
	short     Error      // why a script may not add data: the node that proposed it was short of memory or disk; empty if it may

	// Unheard means that nobody waits for the reply, so data that only the reply needs is not read from disk.
	Unheard bool
	Later   Later // nil for a call of a script

	Reads *keyspace.Budget // for a script that only reads, since its steps may differ between members
}

// Later makes long replies to writes outside of apply.
type Later interface {
	// KeepString reports whether the client will get the present value of a string of that length. The reply of the command must then be empty,
	// or an error.
	KeepString(key []byte, length int) bool
}

// Reset makes c the call of args on view, so that one ReadCall serves many commands.
func (c *ReadCall) Reset(argv [][]byte, view *keyspace.View, p resp.Protocol) {
	c.args, c.View, c.Proto = argv, view, p
}

// Reset makes c the call of args in tx.
func (c *WriteCall) Reset(argv [][]byte, tx *keyspace.Tx, p resp.Protocol) {
	c.args, c.Tx, c.Proto = argv, tx, p
}

// long begins a long reply. Its value is valid until the next call of long.
func (c *ReadCall) long() *resp.Reply {
	c.reply.Reset(c.Proto)
	return &c.reply
}

// roomKeptMax is how many values the buffer for lists keeps after a script has ended.
const roomKeptMax = 64

// list returns an empty list with room for n values of a reply. The calls of a script share one buffer, since a script reads a reply before
// its next call.
func (c *ReadCall) list(n int) []resp.Value {
	if !c.inScript {
		return make([]resp.Value, 0, n)
	}
	c.room = slices.Grow(c.room[:0], n)
	return c.room
}

// forget drops everything that belongs to one run of a script.
func (c *ReadCall) forget() {
	room := c.room[:cap(c.room)]
	if clear(room); len(room) > roomKeptMax {
		room = nil
	}
	*c = ReadCall{inScript: true, room: room}
}

// Len is the number of arguments, the name included.
func (a args) Len() int { return len(a) }

// At is argument i; 0 is the name as it was sent.
func (a args) At(i int) []byte { return a[i] }

// From are the arguments from i on.
func (a args) From(i int) [][]byte { return a[i:] }

// Is compares argument i with an upper-case word, in any case.
func (a args) Is(i int, word string) bool { return i < len(a) && equalFold(a[i], word) }

// Int is argument i as a 64-bit integer in Redis' strict form: no spaces, plus sign or leading zeros.
func (a args) Int(i int) (int64, error) {
	n, ok := parseInt(a[i])
	if !ok {
		return 0, errNotInteger
	}
	return n, nil
}

// Float is argument i as a finite or infinite double; NaN and surrounding spaces are refused.
func (a args) Float(i int) (float64, error) {
	f, ok := parseFloat(a[i])
	if !ok {
		return 0, errNotFloat
	}
	return f, nil
}

func parseInt(b []byte) (int64, bool) { return keyspace.ParseInt(b) }
