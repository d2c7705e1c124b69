package registry

import (
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/keyspace/subscribers"
	"github.com/redoubt-db/redoubt/resp"
)

// Type is a value of the TYPE option of CLIENT LIST and CLIENT KILL. A replica is a client
// that receives a copy of all data by SYNC. No client is of type master.
type Type uint8

const (
	NormalType Type = iota + 1
	ReplicaType
	MasterType
	PubSubType
)

// ParseType parses the value of that option.
func ParseType(arg []byte) (t Type, errReply resp.Value) {
	switch {
	case argv.Is(arg, "NORMAL"):
		return NormalType, resp.None
	case argv.Is(arg, "SLAVE"), argv.Is(arg, "REPLICA"):
		return ReplicaType, resp.None
	case argv.Is(arg, "MASTER"):
		return MasterType, resp.None
	case argv.Is(arg, "PUBSUB"):
		return PubSubType, resp.None
	}
	return 0, resp.Error("ERR Unknown client type '" + argv.Clip(arg, 128) + "'")
}

// Type returns the client's type.
func (c *Info) Type() Type {
	switch flags := c.Flags.Load(); {
	case flags&Replica != 0:
		return ReplicaType
	case flags&PubSub != 0:
		return PubSubType
	}
	return NormalType
}

// AppendLine appends the client's line of CLIENT LIST. now is in monotonic nanoseconds, and last is
// the name of its last command. args is the command with which it asks about itself, or nil.
// Fields that have no meaning in this server are 0.
func (c *Info) AppendLine(b []byte, now int64, last string, args [][]byte) []byte {
	query := c.UnparsedBytes.Load()
	memory := c.MemoryBytes.Load()
	argBytes := 0
	if args != nil {
		query += requestBytes(args)
		memory += requestBytes(args)
		for _, a := range args[1:] {
			argBytes += len(a)
		}
	}
	output := c.UnsentBytes.Load()
	b = append(b, "id="...)
	b = strconv.AppendUint(b, c.ID, 10)
	text := func(field, value string) { b = append(append(append(append(b, ' '), field...), '='), value...) }
	number := func(field string, n int64) { text(field, strconv.FormatInt(n, 10)) }
	text("addr", c.RemoteAddr)
	text("laddr", c.LocalAddr)
	number("fd", int64(c.FD))
	text("name", stringOr(c.Name.Load(), ""))
	number("age", int64(time.Since(c.ConnectedAt)/time.Second))
	number("idle", (now-c.IdleSinceNanos())/int64(time.Second))
	text("flags", c.flagLetters())
	number("db", int64(c.DB.Load()))
	number("sub", int64(c.SubscriptionCounts[subscribers.Channel].Load()))
	number("psub", int64(c.SubscriptionCounts[subscribers.Pattern].Load()))
	number("ssub", int64(c.SubscriptionCounts[subscribers.ShardChannel].Load()))
	number("multi", int64(c.MultiCommandCount.Load()))
	number("watch", int64(c.WatchedKeyCount.Load()))
	number("qbuf", query)
	number("qbuf-free", 0)
	number("argv-mem", int64(argBytes))
	number("multi-mem", c.MultiBytes.Load())
	number("rbs", 0)
	number("rbp", 0)
	number("obl", 0)
	number("oll", 0)
	number("omem", output)
	number("tot-mem", memory)
	text("events", "r")
	text("cmd", last)
	text("user", stringOr(c.User.Load(), "default"))
	number("redir", c.RedirectClientID.Load())
	number("resp", int64(c.Proto.Load()))
	text("lib-name", stringOr(c.LibName.Load(), ""))
	text("lib-ver", stringOr(c.LibVer.Load(), ""))
	return b
}

func stringOr(s *string, otherwise string) string {
	if s == nil {
		return otherwise
	}
	return *s
}

// flagLetters returns the client's flags as CLIENT LIST shows them.
func (c *Info) flagLetters() string {
	var b []byte
	flags := c.Flags.Load()
	for _, l := range [...]struct {
		letter byte
		on     bool
	}{
		{'S', flags&Replica != 0}, {'O', flags&Monitor != 0}, {'P', flags&PubSub != 0}, {'x', c.MultiCommandCount.Load() >= 0},
		{'b', flags&Blocked != 0},
		{'t', flags&Tracking != 0}, {'R', flags&RedirectBroken != 0}, {'B', flags&Broadcast != 0}, {'U', c.IsUnix},
		{'e', flags&NoEvict != 0}, {'T', flags&NoTouch != 0},
	} {
		if l.on {
			b = append(b, l.letter)
		}
	}
	if len(b) == 0 {
		return "N"
	}
	return string(b)
}

// requestBytes returns the size of a command in the protocol's encoding.
func requestBytes(args [][]byte) int64 {
	digits := func(n int) int64 { return int64(len(strconv.Itoa(n))) }
	n := 1 + digits(len(args)) + 2
	for _, a := range args {
		n += 1 + digits(len(a)) + 2 + int64(len(a)) + 2
	}
	return n
}
