package sentinelport

import (
	"net"
	"slices"
	"strconv"

	"github.com/redoubt-db/redoubt/resp"
)

// groupView describes a group that has a leader, in Sentinel's records.
type groupView struct {
	name    string
	members []Member
	leader  Member
}

func leaderOf(members []Member) (Member, bool) {
	if i := slices.IndexFunc(members, func(m Member) bool { return m.IsLeader }); i >= 0 {
		return members[i], true
	}
	return Member{}, false
}

func (m Member) address() string { return net.JoinHostPort(m.Host, strconv.Itoa(m.Port)) }

func (m Member) record(name, flags string, port int, more ...string) resp.Value {
	if m.IsDown && !m.IsLeader {
		flags = "s_down," + flags
	}
	fields := bulks("name", name, "ip", m.Host, "port", strconv.Itoa(port), "runid", m.RunID, "flags", flags)
	return resp.Map(append(fields, bulks(more...)...)...)
}

func (g groupView) master() resp.Value {
	return g.leader.record(g.name, "master", g.leader.Port, "role-reported", "master", "num-slaves", strconv.Itoa(len(g.members)-1),
		"num-other-sentinels", strconv.Itoa(len(g.sentinels())), "quorum", strconv.Itoa(len(g.members)/2+1))
}

func (g groupView) replicas() (list []resp.Value) {
	for _, m := range g.members {
		link := "ok"
		if m.IsDown {
			link = "err"
		}
		if !m.IsLeader {
			list = append(list, m.record(m.address(), "slave", m.Port, "role-reported", "slave", "master-link-status", link,
				"master-host", g.leader.Host, "master-port", strconv.Itoa(g.leader.Port),
				"slave-repl-offset", strconv.FormatUint(m.AppliedIndex, 10)))
		}
	}
	return list
}

func (g groupView) sentinels() (list []resp.Value) {
	for _, m := range g.members {
		if !m.IsSelf && m.SentinelPort != 0 {
			list = append(list, m.record(m.RunID, "sentinel", m.SentinelPort))
		}
	}
	return list
}

func bulks(texts ...string) []resp.Value {
	list := make([]resp.Value, len(texts))
	for i, text := range texts {
		list[i] = resp.BulkString(text)
	}
	return list
}
