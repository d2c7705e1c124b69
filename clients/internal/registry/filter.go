package registry

import (
	"time"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// Filter has the conditions of CLIENT KILL. A field that is zero matches all clients.
type Filter struct {
	ClientID              uint64
	remoteAddr, localAddr string
	user                  string
	Type                  Type
	maxAgeSeconds         int64 // seconds; matches connections that are at least this old
	SkipMe                bool
	SparesMembers         bool
	hasMaxAge             bool
}

// Matches reports whether a client meets the conditions. The caller checks SkipMe and
// SparesMembers.
func (f *Filter) Matches(c *Info) bool {
	switch {
	case f.remoteAddr != "" && c.RemoteAddr != f.remoteAddr,
		f.localAddr != "" && c.LocalAddr != f.localAddr,
		f.Type != 0 && c.Type() != f.Type,
		f.ClientID != 0 && c.ID != f.ClientID,
		f.user != "" && stringOr(c.User.Load(), "default") != f.user,
		f.hasMaxAge && int64(time.Since(c.ConnectedAt)/time.Second) < f.maxAgeSeconds:
		return false
	}
	return true
}

// ParseKill parses both forms of CLIENT KILL: with filters, and with only an address.
func ParseKill(args [][]byte, userExists func(name string) bool) (f Filter, errReply resp.Value) {
	switch {
	case len(args) > 3:
		return parseFilters(args[2:], userExists)
	case len(args[2]) == 0:
		return f, noSuchClient
	}
	return Filter{remoteAddr: string(args[2])}, resp.None
}

// KillReply returns the reply to either form of CLIENT KILL.
func KillReply(killed int64, argCount int) resp.Value {
	if argCount > 3 {
		return resp.Int(killed)
	}
	if killed == 0 {
		return noSuchClient
	}
	return resp.OK()
}

var noSuchClient = resp.Error("ERR No such client")

func parseFilters(args [][]byte, userExists func(name string) bool) (f Filter, errReply resp.Value) {
	f.SkipMe = true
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
			f.ClientID = uint64(id)
		case argv.Is(option, "TYPE"):
			if f.Type, errReply = ParseType(value); !errReply.IsNone() {
				return f, errReply
			}
		case argv.Is(option, "ADDR"):
			f.remoteAddr = string(value)
		case argv.Is(option, "LADDR"):
			f.localAddr = string(value)
		case argv.Is(option, "USER"):
			f.user = string(value)
			if !userExists(f.user) {
				return f, resp.Error("ERR No such user '" + argv.Clip(value, 128) + "'")
			}
		case argv.Is(option, "SKIPME"):
			switch {
			case argv.Is(value, "YES"):
				f.SkipMe = true
			case argv.Is(value, "NO"):
				f.SkipMe = false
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
