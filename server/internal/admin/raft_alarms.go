package admin

import (
	"strings"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
)

// raftAlarm is RAFT ALARM LIST | DISARM [name [node]].
func (nd raftHandlers) raftAlarm(s *clients.Session, args [][]byte) resp.Value {
	switch {
	case argv.Is(args[2], "LIST") && len(args) == 3:
		return health.AlarmsReply(nd.Alarms())
	case nd.State.IsStarting():
		return members.LoadingReply
	case argv.Is(args[2], "DISARM"):
		return nd.disarm(s, args[3:])
	}
	return resp.Error("ERR syntax error")
}

// disarmPermissions is Permissions.Commands of RAFT ALARM and RAFT DISARM. The permission for ALARM
// alone is for viewers.
func disarmPermissions(args [][]byte) []string {
	if argv.Is(args[1], "DISARM") || argv.Is(args[2], "DISARM") {
		return []string{"raft|alarm", "raft|disarm"}
	}
	return nil
}

// disarm replies with the number of alarms that it disarmed.
func (nd raftHandlers) disarm(s *clients.Session, which [][]byte) resp.Value {
	name, node := "", uint64(0)
	if len(which) > 0 {
		name = strings.ToUpper(string(which[0]))
		if name != members.NoSpace && name != members.Corrupt && name != members.Foreign && name != health.Diverged &&
			name != health.Repaired && name != health.DataLoss {
			return resp.Error("ERR the alarms are " + members.NoSpace + ", " + members.Corrupt + " and " + members.Foreign +
				"; others end with their reason")
		}
	}
	if len(which) > 1 {
		var ok bool
		if node, ok = nd.Group.Lookup(string(which[1])); !ok {
			return errNoMember
		}
	}
	if name == health.Repaired {
		return nd.disarmRepaired(s, node)
	}
	return s.RunOnPool(func() resp.Value {
		disarmed := int64(0)
		for _, a := range nd.Machine.Alarms() {
			if name != "" && a.Name != name || node != 0 && a.NodeID != node {
				continue
			}
			if err := nd.Group.SetAlarm(a.Name, a.NodeID, false); err != nil {
				return commit.ErrorReply(err)
			}
			disarmed++
		}
		return resp.Int(disarmed)
	})
}

// disarmRepaired is RAFT ALARM DISARM REPAIRED. node is 0 if the command names none.
func (nd raftHandlers) disarmRepaired(s *clients.Session, node uint64) resp.Value {
	if node != 0 && node != nd.Replica.ID() {
		return resp.Error("ERR send this command to the member that was repaired")
	}
	return s.RunOnPool(func() resp.Value {
		wasRaised, err := nd.Group.ForgetRepair()
		if err != nil {
			return membershipReply(err)
		}
		return resp.Int(int64(boolNumber(wasRaised)))
	})
}
