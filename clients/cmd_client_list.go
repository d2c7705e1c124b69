package clients

import (
	"cmp"
	"slices"
	"strconv"
	"time"
	"unsafe"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// clientType is a value of the TYPE option of CLIENT LIST and CLIENT KILL. A replica is a client
// that receives a copy of all data by SYNC. No client is of type master.
type clientType uint8

const (
	typeNormal clientType = iota + 1
	typeReplica
	typeMaster
	typePubSub
)

func parseClientType(arg []byte) (t clientType, errReply resp.Value) {
	switch {
	case argv.Is(arg, "NORMAL"):
		return typeNormal, resp.None
	case argv.Is(arg, "SLAVE"), argv.Is(arg, "REPLICA"):
		return typeReplica, resp.None
	case argv.Is(arg, "MASTER"):
		return typeMaster, resp.None
	case argv.Is(arg, "PUBSUB"):
		return typePubSub, resp.None
	}
	return 0, resp.Error("ERR Unknown client type '" + argv.Clip(arg, 128) + "'")
}

func (c *clientInfo) clientType() clientType {
	switch flags := c.flags.Load(); {
	case flags&flagReplica != 0:
		return typeReplica
	case flags&flagPubSub != 0:
		return typePubSub
	}
	return typeNormal
}

// clientInfoCommand runs CLIENT INFO.
func clientInfoCommand(s *Session, args [][]byte) resp.Value {
	return resp.Verbatim(string(append(s.appendInfo(nil, s, args), '\n')))
}

// clientListAll runs CLIENT LIST.
func clientListAll(s *Session, args [][]byte) resp.Value {
	return listClients(s, args, func(*Session) bool { return false })
}

func listClients(s *Session, args [][]byte, omits func(*Session) bool) resp.Value {
	var list []*Session
	switch {
	case len(args) == 2:
		list = s.svc.listedSessions()
	case len(args) == 4 && argv.Is(args[2], "TYPE"):
		t, errReply := parseClientType(args[3])
		if !errReply.IsNone() {
			return errReply
		}
		for _, other := range s.svc.listedSessions() {
			if other.info.clientType() == t {
				list = append(list, other)
			}
		}
	case len(args) > 3 && argv.Is(args[2], "ID"):
		for _, arg := range args[3:] {
			id, ok := keyspace.ParseInt(arg)
			if !ok {
				return resp.Error("ERR Invalid client ID")
			}
			if other := cmp.Or(s.svc.clients.find(uint64(id)), s.svc.proxies.find(uint64(id))); other != nil {
				list = append(list, other)
			}
		}
	default:
		return argv.ErrSyntax
	}
	var b []byte
	for _, other := range slices.DeleteFunc(list, omits) {
		b = append(s.appendInfo(b, other, args), '\n')
	}
	return resp.Verbatim(string(b))
}

// appendInfo appends the CLIENT LIST line that describes target. s is the requesting session, and
// args the command that it is running; both are nil if no client made the request. Fields that have
// no meaning in this server are 0.
func (s *Session) appendInfo(b []byte, target *Session, args [][]byte) []byte {
	c := &target.info
	query := c.unparsedBytes.Load()
	memory := c.memoryBytes.Load()
	argBytes := 0
	if target == s {
		query += requestBytes(args)
		memory += requestBytes(args)
		for _, a := range args[1:] {
			argBytes += len(a)
		}
	}
	output := c.unsentBytes.Load()
	now := target.svc.mono()
	last := "NULL"
	if e := c.lastCommand.Load(); e != nil {
		last = e.name
	}
	b = append(b, "id="...)
	b = strconv.AppendUint(b, c.id, 10)
	text := func(field, value string) { b = append(append(append(append(b, ' '), field...), '='), value...) }
	number := func(field string, n int64) { text(field, strconv.FormatInt(n, 10)) }
	text("addr", c.remoteAddr)
	text("laddr", c.localAddr)
	number("fd", int64(c.fd))
	text("name", stringOr(c.name.Load(), ""))
	number("age", int64(time.Since(c.connectedAt)/time.Second))
	number("idle", (now-c.lastUsedNanos.Load())/int64(time.Second))
	text("flags", c.flagLetters())
	number("db", int64(c.db.Load()))
	number("sub", int64(c.subscriptionCounts[byChannel].Load()))
	number("psub", int64(c.subscriptionCounts[byPattern].Load()))
	number("ssub", int64(c.subscriptionCounts[byShard].Load()))
	number("multi", int64(c.multiCommandCount.Load()))
	number("watch", int64(c.watchedKeyCount.Load()))
	number("qbuf", query)
	number("qbuf-free", 0)
	number("argv-mem", int64(argBytes))
	number("multi-mem", c.multiBytes.Load())
	number("rbs", 0)
	number("rbp", 0)
	number("obl", 0)
	number("oll", 0)
	number("omem", output)
	number("tot-mem", memory)
	text("events", "r")
	text("cmd", last)
	text("user", stringOr(c.user.Load(), "default"))
	number("redir", c.redirectClientID.Load())
	number("resp", int64(c.proto.Load()))
	text("lib-name", stringOr(c.libName.Load(), ""))
	text("lib-ver", stringOr(c.libVer.Load(), ""))
	return b
}

func stringOr(s *string, otherwise string) string {
	if s == nil {
		return otherwise
	}
	return *s
}

// flagLetters returns the client's flags as CLIENT LIST shows them.
func (c *clientInfo) flagLetters() string {
	var b []byte
	flags := c.flags.Load()
	for _, l := range [...]struct {
		letter byte
		on     bool
	}{
		{'S', flags&flagReplica != 0}, {'O', flags&flagMonitor != 0}, {'P', flags&flagPubSub != 0}, {'x', c.multiCommandCount.Load() >= 0},
		{'b', flags&flagBlocked != 0},
		{'t', flags&flagTracking != 0}, {'R', flags&flagRedirectBroken != 0}, {'B', flags&flagBroadcast != 0}, {'U', c.kind == overUnix},
		{'e', flags&flagNoEvict != 0}, {'T', flags&flagNoTouch != 0},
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

// argumentBytes returns the memory that a command's arguments take.
func argumentBytes(args [][]byte) int {
	n := len(args) * int(unsafe.Sizeof([]byte{}))
	for _, a := range args {
		n += len(a)
	}
	return n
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
