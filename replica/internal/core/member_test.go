package core

import (
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
	"github.com/redoubt-db/redoubt/test/lib/memdisk"
)

// machine is a state machine whose commands are one byte: the key that they write.
type machine struct {
	index     uint64    // of the last command
	lastWrite [4]uint64 // the same for each key, from 'a' on
}

// member is a node with what package replica does for its core.
type member struct {
	*group
	id        uint64
	clockRate float64

	// What survives a kill.
	disk    *memdisk.Disk
	boots   int
	hasLeft bool // it has learned of its removal, and never starts again

	core       *Core // nil while it is down
	log        *raftlog.Log
	machine    machine
	timerAt    time.Duration
	report     raftmsg.Report
	preparedAt time.Duration // for a transfer
	onFatal    func()

	pausedUntil, diskStalledUntil, readStalledUntil, applyStalledUntil time.Duration
}

// addMember starts a new node. The first one forms the group.
func (g *group) addMember() *member {
	m := &member{
		group: g, id: uint64(len(g.members) + 1), disk: memdisk.New(),
		clockRate: 0.86 + 0.28*g.rand.Float64(), // no clock runs a quarter slower than another
	}
	if g.hasExactClocks {
		m.clockRate = 1
	}
	g.members = append(g.members, m)
	m.start()
	return m
}

func (m *member) clock() time.Duration { return time.Duration(float64(m.now) * m.clockRate) }

func (m *member) must(err error) {
	if err != nil {
		m.fail("member %d: %v", m.id, err)
	}
}

func (m *member) start() {
	if m.core != nil || m.hasLeft {
		return
	}
	var err error
	m.log, err = raftlog.Open(raftlog.Options{
		FS: m.disk, Dir: "/log", NodeID: m.id, SegmentBytes: 16 << 10, DeferSyncs: m.deferSyncs,
		PageCacheID:     func(string) string { return string(rune('a' + m.boots)) },
		SetDirectIO:     func(any, bool) error { return errors.ErrUnsupported },
		RunInBackground: func(work func()) { work() }, Sleep: func(time.Duration) {},
	})
	m.must(err)
	if m.id == 1 && m.log.Summary().LastIndex == 0 {
		m.must(m.log.Save(FirstUpdate(m.id)))
	}
	m.machine, m.timerAt, m.pausedUntil = machine{}, Never, 0
	m.core, err = New(m.clock(), m.config())
	m.must(err)
	m.note(m.id, "starts with %+v, lost term %d", m.core.Status(), m.log.LostTerm())
	m.core.SetLeases(m.clock(), m.leases)
	if m.deferSyncs {
		m.core.EnableDeferredSyncs()
		m.log.AllowDeferredSyncs(func() bool { // what a single node loses, nobody can restore
			s := m.core.Status()
			return m.clock() < s.MayDeferUntil && !s.IsSingleNode
		})
		m.syncPeriodically()
	}
	m.flush()
}

func (m *member) config() Config {
	cfg := Config{
		NodeID: m.id, Seed: m.rand.Uint64(), HeartbeatInterval: heartbeat, ElectionTimeout: election, ReadTimeout: 10 * time.Second,
		UnappliedBytesMax: 20_000, Log: m.log, MachineIndex: m.machine.index,
		LostTerm: m.log.LostTerm(), ResumeAfterLoss: func() bool { return false }, LeaseClock: m.clock,
		Report: func() raftmsg.Report { return m.report }, PrepareTransfer: func() bool { return m.now >= m.preparedAt },
		Footprint: func(e *raftmsg.Entry, touch func([]byte), _ func(uint32, []byte)) (int64, bool) {
			command, known := e.Command()
			touch(command)
			return 0, known
		},
		Logger: slog.New(slog.DiscardHandler), Fatal: func(reason string) {
			if m.onFatal != nil {
				m.onFatal()
			}
			m.fail("member %d stops: %s", m.id, reason)
		},
	}
	if m.leases {
		cfg.InheritedPromiseMax = election * 4 / 5
	}
	return cfg
}

func (m *member) syncPeriodically() {
	m.later(max(raftlog.UnsyncedMax/2, m.diskStalledUntil-m.now), func(time.Duration) {
		m.must(m.log.SyncDeferred())
		m.syncPeriodically()
	})
}

func (m *member) kill() {
	if m.core != nil {
		m.note(m.id, "is killed")
		m.core = nil
	}
}

func (m *member) cutPower() {
	m.note(m.id, "loses power")
	m.core, m.disk = nil, m.disk.AfterPowerLoss()
	m.boots++
}

// do runs an event of the current process, now or at the end of a pause.
func (m *member) do(event func(now time.Duration)) {
	switch {
	case m.core == nil:
	case m.now < m.pausedUntil:
		m.later(m.pausedUntil-m.now, event)
	default:
		event(m.clock())
		m.flush()
	}
}

// later runs an event after a time, if the process still exists.
func (m *member) later(d time.Duration, event func(now time.Duration)) {
	process := m.core
	m.after(d, func() {
		if m.core == process {
			m.do(event)
		}
	})
}

// flush does what the core asks for.
func (m *member) flush() {
	c := m.core
	out := c.Out
	c.Out = Output{}
	for _, msg := range out.Messages {
		m.send(msg)
	}
	for _, l := range out.Leaders {
		m.note(m.id, "knows leader %d in term %d", l.ID, l.Term)
		if other := m.leaderByTerm[l.Term]; l.ID != 0 && other != 0 && other != l.ID {
			m.fail("members %d and %d lead term %d", other, l.ID, l.Term)
		} else if l.ID != 0 {
			m.leaderByTerm[l.Term] = l.ID
		}
	}
	for _, f := range out.Finished {
		f.Done(f.Err)
	}
	if out.MembersChanged {
		m.note(m.id, "has %+v", c.members)
	}
	if slices.Contains(c.members.Removed, m.id) {
		m.core, m.hasLeft = nil, true
		return
	}
	m.startSave()
	m.startApply()
	if read := c.TakeLogRead(); read != nil {
		m.later(max(m.diskTime, m.readStalledUntil-m.now), func(now time.Duration) {
			read.Run()
			c.LogReadDone(now, read)
		})
	}
	if at := c.Deadline(); at < m.timerAt {
		m.timerAt = at
		m.later(max(0, time.Duration(float64(at)/m.clockRate)-m.now)+time.Microsecond, func(now time.Duration) {
			if m.timerAt == at {
				m.timerAt = Never
				c.Timer(now)
			}
		})
	}
}

// startSave writes a record and reports it in two events, so that a kill may come between them.
func (m *member) startSave() {
	update, ok := m.core.TakeSave(m.clock())
	if !ok {
		return
	}
	m.later(max(m.diskTime/2, m.diskStalledUntil-m.now), func(time.Duration) {
		m.must(m.log.Save(update))
		m.later(m.diskTime/2, m.core.Saved)
	})
}

func (m *member) startApply() {
	task, ok := m.core.TakeApply()
	if !ok {
		return
	}
	m.later(max(20*time.Microsecond, m.applyStalledUntil-m.now), func(now time.Duration) {
		for i := range task.Commands {
			e := &task.Commands[i]
			m.applied(m, e)
			if m.onApply != nil {
				m.onApply(e)
			}
			command, _ := e.Command()
			m.machine.index, m.machine.lastWrite[command[0]-'a'] = e.Index, e.Index
		}
		m.core.Applied(now)
	})
}

func (m *member) propose(data func(key uint64) []byte, done func(error)) {
	m.lastKey++
	key := m.lastKey
	m.do(func(now time.Duration) {
		e := raftmsg.Entry{Data: data(key)}
		if e.Type() == raftmsg.EntryCommand {
			if e.Buffer = m.buffers.Get(len(e.Data)); e.Buffer != nil {
				e.Data = append(e.Buffer.Bytes[:0], e.Data...)
			}
		}
		m.core.Propose(now, e, 2*time.Second, func(err error) {
			m.droppedKeys[key] = err == ErrDropped
			done(err)
		})
	})
}

func (m *member) write(key byte, done func(error)) {
	var entryKey uint64
	m.propose(func(k uint64) []byte { entryKey = k; return raftmsg.CommandData(k, 1, []byte{key}) }, func(err error) {
		if err == nil && !m.appliedKeys[entryKey] {
			m.fail("member %d acknowledges a write that was not applied", m.id)
		}
		done(err)
	})
}

func (m *member) change(kind raftmsg.ChangeKind, node uint64) {
	m.note(m.id, "proposes change %d of member %d", kind, node)
	m.propose(func(key uint64) []byte {
		body := raftmsg.Change{BaseIndex: m.core.members.ChangeIndex, Kind: kind, Node: node}.Encode()
		return raftmsg.EntryData(raftmsg.EntryChange, key, 0, body)
	}, func(error) {})
}

// read reads in every way that the member offers. Each must see all that any member has applied.
func (m *member) read(done func(error)) {
	m.do(func(now time.Duration) {
		seen, tracker := m.lastCommand, m.core.Tracker()
		if (m.core.Status().IsSingleNode || tracker.IsCurrent()) && m.machine.index < seen {
			m.fail("member %d reads index %d locally, after %d was applied", m.id, m.machine.index, seen)
		}
		for i, index := range m.machine.lastWrite {
			key := byte('a' + i)
			if _, current := tracker.IsCurrentFor(0, [][]byte{{key}}); current && index < m.lastWrite[key] {
				m.fail("member %d reads %c of index %d locally, after %d was applied", m.id, key, index, m.lastWrite[key])
			}
		}
		m.core.Read(now, func(err error) {
			if err == nil && m.machine.index < seen {
				m.fail("member %d reads index %d, after %d was applied", m.id, m.machine.index, seen)
			}
			done(err)
		})
	})
}
