package clients

import (
	"cmp"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/internal/registry"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// This file has the commands that go through the list of sessions: CLIENT INFO, LIST and KILL.

func (svc *Service) largestBuffers() (input, output int64) {
	for _, s := range svc.clients.All() {
		input, output = max(input, s.info.UnparsedBytes.Load()), max(output, s.info.UnsentBytes.Load())
	}
	return input, output
}

func (svc *Service) subscribersAndWatchers() (subscribers, watchers, watchedKeys int) {
	for _, s := range svc.clients.All() {
		if s.info.Type() == registry.PubSubType {
			subscribers++
		}
		n := int(s.info.WatchedKeyCount.Load())
		watchers, watchedKeys = watchers+min(n, 1), watchedKeys+n
	}
	return subscribers, watchers, watchedKeys
}

// listedSessions returns those that CLIENT LIST and KILL cover. Proxies are no connections, but
// show an operator who uses the shard.
func (svc *Service) listedSessions() []*Session {
	return append(svc.clients.All(), svc.proxies.All()...)
}

func (svc *Service) listOf(s *Session) *registry.List[*Session] {
	if s.sharding.proxy != nil {
		return &svc.proxies
	}
	return &svc.clients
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
		t, errReply := registry.ParseType(args[3])
		if !errReply.IsNone() {
			return errReply
		}
		for _, other := range s.svc.listedSessions() {
			if other.info.Type() == t {
				list = append(list, other)
			}
		}
	case len(args) > 3 && argv.Is(args[2], "ID"):
		for _, arg := range args[3:] {
			id, ok := keyspace.ParseInt(arg)
			if !ok {
				return resp.Error("ERR Invalid client ID")
			}
			if other := cmp.Or(s.svc.clients.Find(uint64(id)), s.svc.proxies.Find(uint64(id))); other != nil {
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

// appendInfo appends the line of CLIENT LIST that describes target. s is the requesting session,
// and args the command that it is running; both are nil if no client made the request.
func (s *Session) appendInfo(b []byte, target *Session, args [][]byte) []byte {
	if target != s {
		args = nil
	}
	return target.info.AppendLine(b, target.svc.mono(), cmp.Or(target.lastCommand(), "NULL"), args)
}

// ignoresKill reports whether a filter closes no client because s has sent it: see kill.
func ignoresKill(s *Session, f *registry.Filter) bool {
	return (s.sentReplicaOf || s.isSentinel()) && f.Type != 0
}

func clientKill(s *Session, args [][]byte) resp.Value {
	f, errReply := killFilter(s, args)
	if !errReply.IsNone() {
		return errReply
	}
	return registry.KillReply(int64(s.kill(&f)), len(args))
}

func killFilter(s *Session, args [][]byte) (f registry.Filter, errReply resp.Value) {
	return registry.ParseKill(args, func(user string) bool { return s.svc.users.Find(user) != nil })
}

// kill closes the sessions that match f, and returns their number. s itself closes after its reply.
// If s is a Sentinel or has sent REPLICAOF, a filter by TYPE closes no client: Sentinel sends both
// to make clients look for a master that takes writes, and here every node takes writes.
func (s *Session) kill(f *registry.Filter) (killed int) {
	if ignoresKill(s, f) {
		return 0
	}
	for _, other := range s.svc.listedSessions() {
		if !f.Matches(&other.info.Info) || other == s && f.SkipMe || f.SparesMembers && s.hides(other) {
			continue
		}
		killed++
		if other == s {
			s.closing = true
			continue
		}
		s.svc.listOf(other).Remove(other.info.ID)
		other.setFlag(registry.Killed, true) // its loop may close it a little later, but runs no more of its commands
		if other.loop == s.loop {
			other.close()
		} else {
			other.loop.post(other.close)
		}
	}
	return killed
}

// MarkSentReplicaOf records that the client has sent REPLICAOF, as Sentinel does. From then on its
// CLIENT KILL TYPE closes no connections.
func (s *Session) MarkSentReplicaOf() { s.sentReplicaOf = true }

// isSentinel reports whether the client has the name that a Sentinel gives its connection for
// commands: "sentinel-1a2b3c4d-cmd".
func (s *Session) isSentinel() bool {
	name := stringOr(s.info.Name.Load(), "")
	return strings.HasPrefix(name, "sentinel-") && strings.HasSuffix(name, "-cmd")
}
