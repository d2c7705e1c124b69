package sentinelport

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/resp"
)

// groupView describes the group at one moment, in Sentinel's records.
type groupView struct {
	o       *Options
	name    string
	term    uint64
	members []instance
	leader  instance // zero if there is none
}

// instance is a member, and since when this port has seen it in its state.
type instance struct {
	Member
	roleSince, healthSince time.Time
}

func (svc *Service) view() groupView {
	g, last, now := groupView{o: &svc.o, name: svc.masterName}, svc.announced.Load(), time.Now()
	for _, member := range svc.o.Members() {
		m := instance{member, now, now}
		m.IsDown = m.IsDown && !m.IsLeader
		was, known := last.find(m.address())
		if known && was.IsLeader == m.IsLeader {
			m.roleSince = was.roleSince
		}
		if known && was.IsDown == m.IsDown {
			m.healthSince = was.healthSince
		}
		if g.members = append(g.members, m); m.IsLeader {
			g.leader = m
		}
	}
	g.term = svc.o.Term()
	return g
}

func (g groupView) hasLeader() bool { return g.leader.IsLeader }

func (g groupView) find(address string) (instance, bool) {
	if i := slices.IndexFunc(g.members, func(m instance) bool { return m.address() == address }); i >= 0 {
		return g.members[i], true
	}
	return instance{}, false
}

func (g groupView) count(matches func(instance) bool) (n int) {
	for _, m := range g.members {
		if matches(m) {
			n++
		}
	}
	return n
}

func (g groupView) quorum() int { return g.count(func(m instance) bool { return !m.IsLearner })/2 + 1 }

func (m Member) address() string { return net.JoinHostPort(m.Host, strconv.Itoa(m.Port)) }

func (m Member) isOtherSentinel() bool { return !m.IsSelf && m.SentinelPort != 0 }

func (g groupView) record(m instance, name, role string, port int, more ...string) resp.Value {
	flags, age, unanswered := role, millis(m.StatusAge), "0"
	if m.IsDown {
		flags = "s_down," + flags
	}
	if m.IsDown && m.IsUnreachable {
		flags, unanswered = flags+",disconnected", age
	}
	fields := []string{"name", name, "ip", m.Host, "port", strconv.Itoa(port), "runid", m.RunID, "flags", flags,
		"link-pending-commands", "0", "link-refcount", "1", "last-ping-sent", unanswered, "last-ok-ping-reply", age, "last-ping-reply", age}
	if m.IsDown {
		fields = append(fields, "s-down-time", millis(time.Since(m.healthSince)))
	}
	fields = append(fields, "down-after-milliseconds", millis(g.o.DownAfter))
	if role != "sentinel" {
		fields = append(fields, "info-refresh", age, "role-reported", role, "role-reported-time", millis(time.Since(m.roleSince)))
	}
	return resp.Map(bulks(append(fields, more...)...)...)
}

func (g groupView) master() resp.Value {
	followers := strconv.Itoa(len(g.members) - 1)
	return g.record(g.leader, g.name, "master", g.leader.Port, "config-epoch", strconv.FormatUint(g.term, 10), "num-slaves", followers,
		"num-other-sentinels", strconv.Itoa(g.count(instance.isOtherSentinel)), "quorum", strconv.Itoa(g.quorum()),
		"failover-timeout", millis(g.o.ElectionTimeout), "parallel-syncs", followers)
}

func (g groupView) replicas() (list []resp.Value) {
	for _, m := range g.members {
		link, downTime := "ok", "0"
		if m.IsDown {
			link, downTime = "err", millis(time.Since(m.healthSince))
		}
		if !m.IsLeader && !m.IsHidden {
			list = append(list, g.record(m, m.address(), "slave", m.Port, "master-link-down-time", downTime, "master-link-status", link,
				"master-host", g.leader.Host, "master-port", strconv.Itoa(g.leader.Port),
				"slave-priority", strconv.FormatInt(m.Priority, 10), "slave-repl-offset", strconv.FormatUint(m.AppliedIndex, 10),
				"replica-announced", "1"))
		}
	}
	return list
}

func (g groupView) sentinels() (list []resp.Value) {
	for _, m := range g.members {
		if m.isOtherSentinel() {
			list = append(list, g.record(m, m.RunID, "sentinel", m.SentinelPort, "last-hello-message", millis(m.StatusAge),
				"voted-leader", "?", "voted-leader-epoch", "0"))
		}
	}
	return list
}

// checkQuorum counts the voters, since they elect the master.
func (g groupView) checkQuorum() resp.Value {
	usable := g.count(func(m instance) bool { return !m.IsLearner && !m.IsUnreachable })
	if usable < g.quorum() {
		return resp.Error(fmt.Sprintf("NOQUORUM %d usable Sentinels. Not enough available Sentinels to reach the specified quorum for "+
			"this master. Not enough available Sentinels to reach the majority and authorize a failover", usable))
	}
	return resp.Simple(fmt.Sprintf("OK %d usable Sentinels. Quorum and failover authorization can be reached", usable))
}

// infoCache has the master first. It leaves out all of INFO that describes the data.
func (g groupView) infoCache() resp.Value {
	entry := func(m instance, role string) resp.Value {
		return resp.Array(resp.Int(m.StatusAge.Milliseconds()),
			resp.BulkString(fmt.Sprintf("# Server\r\nrun_id:%s\r\ntcp_port:%d\r\n\r\n# Replication\r\nrole:%s\r\n", m.RunID, m.Port, role)))
	}
	list := []resp.Value{entry(g.leader, "master")}
	for _, m := range g.members {
		if !m.IsLeader && !m.IsHidden {
			list = append(list, entry(m, "slave"))
		}
	}
	return resp.Array(resp.BulkString(g.name), resp.Array(list...))
}

func millis(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

func bulks(texts ...string) []resp.Value {
	list := make([]resp.Value, len(texts))
	for i, text := range texts {
		list[i] = resp.BulkString(text)
	}
	return list
}
