// Package command declares the commands that touch keys, one file per family, and runs their syntax:
// arguments in, keyspace calls, replies out. It knows neither storage nor sessions nor the time.
//
// What a command does to the data or replies to a script must never change, since members of a cluster may run different versions of the program. A change of it
// is therefore a semantics version (keyspace/semantics.go). The handler asks the Tx or the View whether that version is in force, and does
// as before if it is not. A new command names its version in Needs.
package command

import (
	"bytes"
	"math"
	"slices"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// Spec declares one command or subcommand. Everything else follows from it: routing, arity errors, COMMAND and its subcommands, ACL
// categories, docs/commands.md.
//
// A command on keys has either Read or Write, or both together with Stores. A session command has neither, and server runs it by its name.
// Nor has a command that only contains subcommands.
type Spec struct {
	Name       string // upper case; a subcommand's own word only ("SET" of CONFIG SET)
	Syntax     string // arguments as in Redis' documentation, without the name
	Summary    string // a sentence
	Since      string // version of Redis that has it, or "redoubt" for our own
	Group      string // Redis' documentation group: "string", "generic", "bitmap", ...; "redoubt" for our own
	Complexity string
	Arity      Arity
	Keys       Keys
	Flags      Flags
	ACL        acl.Category // the family, and Dangerous or Admin if it is; the rest is derived
	Tips       []string     // COMMAND's hints, such as "nondeterministic_output"
	Differs    string       // how it differs from Redis, as a sentence for the docs; empty if it does not
	Sub        []Spec
	TimeoutAt  int                // index of the timeout of a command that may wait, from the end if negative
	Needs      keyspace.Semantics // semantics version that introduced the command; 0 is the first

	// Added replaces Needs for a new command that never reaches the log, such as one about the node. Clients may use it at once. Scripts
	// may not call it, but they could store which error they got, so for them it is unknown until this version is in force.
	Added keyspace.Semantics

	// Read answers from a view and cannot write. It runs on an event loop under the store's read lock.
	Read func(*ReadCall) (resp.Value, error)
	// Write runs in apply, on every replica. An error rolls back what the call changed.
	Write func(*WriteCall) (resp.Value, error)
	// Stores reports whether a command that may write does so with these arguments, as SORT does with STORE. If it does not, Read answers
	// on any node, without a log entry. Within the log, Write runs in both cases, and its reply must be the same. For wrong arguments,
	// either result is right.
	Stores func(argv [][]byte) bool
	// Leases returns the leases that the command renews or attaches keys to: see LeaseAs. The arity of argv is right.
	Leases func(argv [][]byte) []uint64
	// Quiet runs scripts that declare that they write nothing: see Scripting.Quiet.
	Quiet func(*ReadCall) (resp.Value, error)
	// Idle answers a writing command that changes nothing, such as DEL of absent keys. ok is false if the command might change something,
	// or if finding out is not cheap. A node that may serve reads replies with it, without a log entry, if the view's Need is 0 afterwards.
	// Idle does not note the use of keys. Write must give the same reply.
	Idle func(*ReadCall) (v resp.Value, ok bool)
}

// Flags say how a command behaves. Write and readonly are not among them: they follow from the handler.
type Flags uint32

const (
	Fast            Flags = 1 << iota // constant or logarithmic time
	DenyOOM                           // may add data: refused when memory is short
	Admin                             // for operators
	PubSub                            // pub/sub
	NoScript                          // not from scripts
	Blocking                          // may wait
	Loading                           // allowed while loading
	Stale                             // allowed on a stale replica
	SkipSlowlog                       // its arguments may hold secrets
	NoAuth                            // allowed before AUTH
	NoMulti                           // not inside MULTI
	AllowBusy                         // allowed while a script runs too long
	Protected                         // only with enable-debug-command or the like
	NoMandatoryKeys                   // keys may be absent
	MayReplicate                      // replicated though it writes no data, as PUBLISH is
	Movable                           // key positions depend on the arguments
	// Immediate: a session command that neither changes nor reads data. It runs without waiting for the commands before it on its
	// connection. Its reply is still sent in its turn.
	Immediate
	// Internal: proposed by the server itself. A client that sends it gets the error for an unknown command.
	Internal
	// Long: a read whose cost grows with the number of keys. It never runs on an event loop.
	Long
	// WriteFlag marks a session command that counts as a write for COMMAND and ACL.
	WriteFlag
	// ReadFlag marks a session command that counts as a read for COMMAND and ACL.
	ReadFlag
	SkipMonitor    // not shown by MONITOR
	NoAsyncLoading // not while a replica loads data and still answers from the old one
	PresentOnly    // a read of something without a past, such as leases: not with AT
	Undoable       // Internal, but allowed in a MULTI block
	OneShard       // refused in a cluster of several shards
	NoScriptIn70   // as NoScript until keyspace.SemanticsOfRelease4; from then on a script gets the reply of a timeout at once
)

// Arity is how many arguments a command takes, its name included. Max < 0 is no limit.
type Arity struct{ Min, Max int }

// Exactly n arguments, the name included.
func Exactly(n int) Arity { return Arity{n, n} }

// AtLeast n arguments, the name included.
func AtLeast(n int) Arity { return Arity{n, -1} }

// Between lo and hi arguments. COMMAND shows it as at least lo, as Redis does for such commands.
func Between(lo, hi int) Arity { return Arity{lo, hi} }

// Allows reports whether the command may have n arguments, the name included.
func (a Arity) Allows(n int) bool { return n >= a.Min && (a.Max < 0 || n <= a.Max) }

// Number returns the arity as COMMAND shows it: a negative number is a minimum.
func (a Arity) Number() int {
	if a.Max == a.Min {
		return a.Min
	}
	return -a.Min
}

// Keys says where the keys are among a command's arguments. The zero value is a command without keys.
type Keys struct {
	First, Last, Step int                       // as in COMMAND: Last < 0 counts from the end, First 0 leaves it to the fields below
	Counted           int                       // index of the argument with the number of keys, which follow it; 0 is none
	Find              func(args [][]byte) []int // finds the positions if the fields above cannot say them

	Access   string                     // what the command does with them, in COMMAND's words; empty is the usual access of a read or a write
	AccessBy func(args [][]byte) string // returns Access if it depends on the arguments
	Notes    string                     // explains Access in COMMAND's replies
	Specs    []KeySpec                  // for COMMAND, if one derived specification cannot say it all

	Uses func(args [][]byte) []acl.Use // returns the permissions that a command on ranges of keys needs
}

// KeyAt declares one key, at position i.
func KeyAt(i int) Keys { return Keys{First: i, Last: i, Step: 1} }

// KeysFromTo declares every step-th argument from first to last as a key; a negative last counts from the end.
func KeysFromTo(first, last, step int) Keys { return Keys{First: first, Last: last, Step: step} }

// KeysCounted declares that argument i is the number of keys, which follow it.
func KeysCounted(i int) Keys { return Keys{Counted: i} }

// KeysBy declares keys whose positions find returns.
func KeysBy(find func(args [][]byte) []int) Keys { return Keys{Find: find} }

// None reports whether the command has no keys, whatever its arguments.
func (k Keys) None() bool { return k.First == 0 && k.Counted == 0 && k.Find == nil }

// Positions appends the indexes of the keys in args to dst, in order. It leaves out positions past the end of args.
func (k Keys) Positions(dst []int, args [][]byte) []int {
	switch {
	case k.Find != nil:
		return append(dst, k.Find(args)...)
	case k.Counted > 0:
		return k.counted(dst, args)
	case k.First == 0:
		return dst
	}
	last := k.Last
	if last < 0 {
		last += len(args)
	}
	if last-k.First > 64 { // append would copy a long list again and again
		dst = slices.Grow(dst, (last-k.First)/k.Step+1)
	}
	for i := k.First; i <= last && i < len(args); i += k.Step {
		dst = append(dst, i)
	}
	return dst
}

func (k Keys) counted(dst []int, args [][]byte) []int {
	if k.Counted >= len(args) {
		return dst
	}
	n := atoi(args[k.Counted])
	if n <= 0 || n > len(args)-k.Counted-1 {
		return dst
	}
	for i := range n {
		dst = append(dst, k.Counted+1+i)
	}
	return dst
}

// atoi reads a number of keys as Redis' search for keys does, by atoi(3). To it, "+1" and "1x" are 1, though the command itself refuses
// them.
func atoi(b []byte) (n int) {
	digits := bytes.TrimLeft(b, " \t\n\v\f\r")
	unsigned := bytes.TrimPrefix(digits, []byte("+"))
	for _, c := range unsigned {
		if c < '0' || c > '9' || n > math.MaxInt32 { // more keys than any request has
			break
		}
		n = 10*n + int(c-'0')
	}
	return n
}

// IsSession reports whether server runs the command.
func (s *Spec) IsSession() bool { return s.Read == nil && s.Write == nil }

// Writes reports whether the command counts as a write for COMMAND and ACL. One that is replicated without writing data does not.
func (s *Spec) Writes() bool {
	return s.Write != nil && s.Flags&MayReplicate == 0 && s.ACL&acl.Scripting == 0 || s.Flags&WriteFlag != 0
}

// RunsScript reports whether the command runs scripts that may write.
func (s *Spec) RunsScript() bool {
	return s.Write != nil && s.ACL&acl.Scripting != 0 && s.Keys.Counted > 0
}

// ReadsOnly reports whether the command writes nothing with these arguments, so that Read answers it.
func (s *Spec) ReadsOnly(argv [][]byte) bool {
	return s.Read != nil && (s.Write == nil || !s.Stores(argv))
}

// Reading returns the form of the command that writes nothing. It is a read, and needs no memory. It is nil if there is no such form.
func (s *Spec) Reading() *Spec {
	r := *s
	r.Write, r.Stores, r.Flags = nil, nil, s.Flags&^DenyOOM
	switch {
	case s.Quiet != nil:
		r.Read, r.Quiet, r.Flags = s.Quiet, nil, r.Flags|Long
	case s.Stores == nil:
		return nil
	}
	return &r
}

// servedAsRead describes a difference from Redis, where a command with Stores always needs memory and a master.
func servedAsRead(when string) string {
	return "With " + when + " it is a read: any node answers it, also under AT or READONLY or when there is no memory."
}

// Reads reports whether the command counts as a read for COMMAND and ACL. One that reads no data, such as HELP, does not.
func (s *Spec) Reads() bool {
	return s.Read != nil && s.Write == nil && s.Flags&Immediate == 0 && s.ACL&acl.Scripting == 0 || s.Flags&ReadFlag != 0
}

// Categories returns the declared ACL categories, and those that follow from the handler and the flags, as in Redis.
func (s *Spec) Categories() acl.Category {
	c := s.ACL
	if s.Writes() {
		c |= acl.Write
	}
	if s.Reads() {
		c |= acl.Read
	}
	if s.Flags&Admin != 0 {
		c |= acl.Admin | acl.Dangerous
	}
	if s.Flags&PubSub != 0 {
		c |= acl.PubSub
	}
	if s.Flags&Blocking != 0 {
		c |= acl.Blocking
	}
	if s.Flags&Fast != 0 {
		return c | acl.Fast
	}
	return c | acl.Slow
}

// ReturnsStrings reports whether the command is a read whose reply has the whole strings at its keys.
// Where a trial ends depends on it, so the list may change only with a semantics version.
func (s *Spec) ReturnsStrings() bool {
	return s.Write == nil && (s.Name == "GET" || s.Name == "MGET" || s.Name == "DUMP" && !s.Keys.None())
}
