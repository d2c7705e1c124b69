package clients

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/clients/internal/diagnose"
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

// monitorSessions are the sessions that see every command of this node. While there are none, a
// command only reads count.
type monitorSessions struct {
	count    atomic.Int32
	mu       sync.Mutex
	sessions []*Session
}

// add makes s a monitor. It does nothing if s is one already.
func (m *monitorSessions) add(s *Session) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, other := range m.sessions {
		if other == s {
			return
		}
	}
	m.sessions = append(m.sessions, s)
	m.count.Store(int32(len(m.sessions)))
}

// remove takes s out of the monitors, if it is one.
func (m *monitorSessions) remove(s *Session) {
	if m.count.Load() == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, other := range m.sessions {
		if other == s {
			m.sessions = append(append([]*Session(nil), m.sessions[:i]...), m.sessions[i+1:]...)
			m.count.Store(int32(len(m.sessions)))
			return
		}
	}
}

// list returns the monitors. The slice does not change: add only writes beyond its end, and remove
// makes a copy.
func (m *monitorSessions) list() []*Session {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sessions[:len(m.sessions):len(m.sessions)]
}

func monitor(s *Session, _ [][]byte) resp.Value {
	if s.transaction.running != nil {
		return resp.Error("ERR MONITOR isn't allowed for DENY BLOCKING client")
	}
	s.setFlag(registry.Monitor, true)
	s.svc.monitors.add(s)
	return resp.OK()
}

// endMonitor ends MONITOR for the session. RESET and the end of the connection call it.
func (s *Session) endMonitor() {
	s.setFlag(registry.Monitor, false)
	s.svc.monitors.remove(s)
}

// feedMonitors sends a command that is about to run to all monitors. The commands of a transaction
// are shown before its EXEC. Commands with the flag Admin are not shown.
func (svc *Service) feedMonitors(s *Session, e *commandEntry, args [][]byte) {
	if svc.monitors.count.Load() == 0 || e.Flags&command.Admin != 0 {
		return
	}
	if e.FullName == "exec" && s.transaction.canExecute() {
		for _, q := range s.transaction.queued.commands {
			svc.feedMonitors(s, q.cmd, q.args)
		}
	}
	line := diagnose.MonitorLine(time.Now(), s.db, s.info.RemoteAddr, diagnose.Redact(svc.conf, e.FullName, args))
	for _, m := range svc.monitors.list() {
		if m == s && e.FullName == "reset" { // a monitor does not see its own RESET, which ends MONITOR
			continue
		}
		if m.loop == s.loop {
			m.sendMonitorLine(line)
			continue
		}
		m.loop.post(func() {
			if !m.closed {
				m.sendMonitorLine(line)
			}
		})
	}
}

// sendMonitorLine sends one line to a monitor. A monitor that has too many unread replies is
// disconnected instead: other clients' commands cannot wait for it to read, as its own commands
// would.
func (s *Session) sendMonitorLine(line string) {
	if s.waits.Has(waits.UnreadOutput) {
		s.svc.monitors.remove(s)
		s.closeAfterReplies()
		time.AfterFunc(sockets.LingerMax, func() { s.loop.post(s.close) }) // it may never read
		return
	}
	s.sendMessage(resp.Simple(line).Append(nil, s.proto))
}
