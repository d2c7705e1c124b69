package clients

import (
	"time"

	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/clients/internal/diagnose"
	"github.com/redoubt-db/redoubt/clients/internal/monitors"
	"github.com/redoubt-db/redoubt/clients/internal/registry"
	"github.com/redoubt-db/redoubt/clients/internal/sockets"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

func monitorCommands() []sessionCommand {
	return []sessionCommand{
		declare.WithComplexity("", declare.Node("MONITOR", "", "Streams the commands of this node's clients to this connection.", "1.0.0",
			command.Exactly(1), declare.Operator|declare.Anytime, 0, monitor)),
	}
}

func monitor(s *Session, _ [][]byte) resp.Value {
	switch {
	case s.transaction.running != nil:
		return resp.Error("ERR MONITOR isn't allowed for DENY BLOCKING client")
	case !seesOneServer(s):
		return startMonitor(s, monitors.OfNode)
	}
	s.svc.monitors.Add(s, monitors.Starting)
	return continueAfter(s, func() { s.svc.monitors.Follow().Wait() }, func() resp.Value { return startMonitor(s, monitors.OfServer) })
}

func startMonitor(s *Session, kind monitors.Kind) resp.Value {
	s.setFlag(registry.Monitor, true)
	s.svc.monitors.Add(s, kind)
	return resp.OK()
}

// endMonitor ends MONITOR for the session. RESET and the end of the connection call it.
func (s *Session) endMonitor() {
	s.setFlag(registry.Monitor, false)
	s.svc.monitors.Remove(s)
}

// The monitors that get a command. One that is forwarded is shown to those of a node where it runs,
// and to those of the whole server as its client has sent it.
const (
	toWholeServer = monitors.OfServer | monitors.ForNode
	toAllMonitors = monitors.OfNode | toWholeServer
)

// feedMonitors sends a command that is about to run to the monitors. The commands of a transaction
// are shown before its EXEC. Commands with the flag Admin are not shown.
func feedMonitors(s *Session, e *commandEntry, args [][]byte, kinds monitors.Kind) {
	if !s.svc.monitors.Any() || e.Flags&command.Admin != 0 {
		return
	}
	if s.isInternal || s.isFromNode() || e.FullName == "auth" && isInternalLogin(args) {
		kinds &= monitors.OfNode
	}
	if e.FullName == "exec" && s.transaction.canExecute() {
		for _, q := range s.transaction.queued.commands {
			feedMonitors(s, q.cmd, q.args, kinds)
		}
	}
	line := diagnose.MonitorLine(time.Now(), s.db, s.info.RemoteAddr, diagnose.Redact(s.svc.conf, e.FullName, args))
	s.svc.monitors.Send(line, kinds, func(m *Session, v resp.Value) {
		switch {
		case m == s && e.FullName == "reset": // a monitor does not see its own RESET, which ends MONITOR
		case m.loop == s.loop && m.loop.postedMonitorLines.Load() == 0:
			m.sendMonitorLine(v)
		default:
			postMonitorLine(m, v)
		}
	})
}

func postMonitorLine(m *Session, line resp.Value) {
	m.loop.postedMonitorLines.Add(1)
	m.loop.post(func() {
		m.loop.postedMonitorLines.Add(-1)
		if !m.closed && m.info.Flags.Load()&registry.Monitor != 0 {
			m.sendMonitorLine(line)
		}
	})
}

// sendMonitorLine sends one line to a monitor. A monitor that has too many unread replies is
// disconnected instead: other clients' commands cannot wait for it to read, as its own commands
// would.
func (s *Session) sendMonitorLine(line resp.Value) {
	if s.waits.Has(waits.UnreadOutput) {
		s.svc.monitors.Remove(s)
		s.closeAfterReplies()
		time.AfterFunc(sockets.LingerMax, func() { s.loop.post(s.close) }) // it may never read
		return
	}
	s.sendMessage(line.Append(nil, s.proto))
}
