package clients

import (
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// clientKillFilter has the conditions of CLIENT KILL. A field that is zero matches all clients.
type clientKillFilter struct {
	clientID              uint64
	remoteAddr, localAddr string
	user                  string
	kind                  clientType
	maxAgeSeconds         int64 // seconds; matches connections that are at least this old
	skipMe                bool
	sparesMembers         bool
	hasMaxAge             bool
}

func (f *clientKillFilter) matches(c *clientInfo) bool {
	switch {
	case f.remoteAddr != "" && c.remoteAddr != f.remoteAddr,
		f.localAddr != "" && c.localAddr != f.localAddr,
		f.kind != 0 && c.clientType() != f.kind,
		f.clientID != 0 && c.id != f.clientID,
		f.user != "" && stringOr(c.user.Load(), "default") != f.user,
		f.hasMaxAge && int64(time.Since(c.connectedAt)/time.Second) < f.maxAgeSeconds:
		return false
	}
	return true
}

// isIgnoredFrom reports whether the filter closes no client because s has sent it: see kill.
func (f *clientKillFilter) isIgnoredFrom(s *Session) bool {
	return (s.sentReplicaOf || s.isSentinel()) && f.kind != 0
}

func clientKill(s *Session, args [][]byte) resp.Value {
	f, errReply := killFilter(s, args)
	if !errReply.IsNone() {
		return errReply
	}
	return killReply(int64(s.kill(&f)), len(args))
}

// killFilter parses both forms of CLIENT KILL: with filters, and with only an address.
func killFilter(s *Session, args [][]byte) (f clientKillFilter, errReply resp.Value) {
	switch {
	case len(args) > 3:
		return s.parseKill(args[2:])
	case len(args[2]) == 0:
		return f, noSuchClient
	}
	return clientKillFilter{remoteAddr: string(args[2])}, resp.None
}

func killReply(killed int64, argCount int) resp.Value {
	if argCount > 3 {
		return resp.Int(killed)
	}
	if killed == 0 {
		return noSuchClient
	}
	return resp.OK()
}

var noSuchClient = resp.Error("ERR No such client")

// kill closes the sessions that match f, and returns their number. s itself closes after its reply.
// If s is a Sentinel or has sent REPLICAOF, a filter by TYPE closes no client: Sentinel sends both
// to make clients look for a master that takes writes, and here every node takes writes.
func (s *Session) kill(f *clientKillFilter) (killed int) {
	if f.isIgnoredFrom(s) {
		return 0
	}
	for _, other := range s.svc.listedSessions() {
		if !f.matches(&other.info) || other == s && f.skipMe || f.sparesMembers && isMemberConn(other) {
			continue
		}
		killed++
		if other == s {
			s.closing = true
			continue
		}
		s.svc.listOf(other).remove(other)
		other.setFlag(flagKilled, true) // its loop may close it a little later, but runs no more of its commands
		if other.loop == s.loop {
			other.close()
		} else {
			other.loop.post(other.close)
		}
	}
	return killed
}

func (s *Session) parseKill(args [][]byte) (f clientKillFilter, errReply resp.Value) {
	f.skipMe = true
	for i := 0; i < len(args); i += 2 {
		if i+1 == len(args) {
			return f, argv.ErrSyntax
		}
		value := args[i+1]
		switch option := args[i]; {
		case argv.Is(option, "ID"):
			id, ok := keyspace.ParseInt(value)
			if !ok || id < 1 {
				return f, resp.Error("ERR client-id should be greater than 0")
			}
			f.clientID = uint64(id)
		case argv.Is(option, "TYPE"):
			if f.kind, errReply = parseClientType(value); !errReply.IsNone() {
				return f, errReply
			}
		case argv.Is(option, "ADDR"):
			f.remoteAddr = string(value)
		case argv.Is(option, "LADDR"):
			f.localAddr = string(value)
		case argv.Is(option, "USER"):
			f.user = string(value)
			if s.svc.users.Find(f.user) == nil {
				return f, resp.Error("ERR No such user '" + argv.Clip(value, 128) + "'")
			}
		case argv.Is(option, "SKIPME"):
			switch {
			case argv.Is(value, "YES"):
				f.skipMe = true
			case argv.Is(value, "NO"):
				f.skipMe = false
			default:
				return f, argv.ErrSyntax
			}
		case argv.Is(option, "MAXAGE"):
			age, ok := keyspace.ParseInt(value)
			if !ok {
				return f, resp.Error("ERR maxage is not an integer or out of range")
			}
			if age < 1 {
				return f, resp.Error("ERR maxage should be greater than 0")
			}
			f.maxAgeSeconds, f.hasMaxAge = age, true
		default:
			return f, argv.ErrSyntax
		}
	}
	return f, resp.None
}

// MarkSentReplicaOf records that the client has sent REPLICAOF, as Sentinel does. From then on its
// CLIENT KILL TYPE closes no connections.
func (s *Session) MarkSentReplicaOf() { s.sentReplicaOf = true }

// isSentinel reports whether the client has the name that a Sentinel gives its connection for
// commands: "sentinel-1a2b3c4d-cmd".
func (s *Session) isSentinel() bool {
	name := stringOr(s.info.name.Load(), "")
	return strings.HasPrefix(name, "sentinel-") && strings.HasSuffix(name, "-cmd")
}
