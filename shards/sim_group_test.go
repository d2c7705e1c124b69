package shards

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

const simWriteTimeout = 2 * time.Second

var (
	simCommands = command.NewTable(command.Families()...)
	simConf     = conf.Default()
)

// simShard is a group without Raft: a log, and two members that apply it at their own pace. Both
// may believe that they lead.
type simShard struct {
	*simCluster
	id      uint64
	members []*simNode
	log     []simEntry

	newestIndex int // that any member has applied
	newestTable *slot.Table

	script simScript // guarded by simCluster.mu
}

type simEntry struct {
	data, request []byte
	proposer      *simNode
	onReply       func([]byte)
}

// simNode is a member, with the real state machine.
type simNode struct {
	*simShard
	port         int
	address      string
	isLeader     bool
	machine      *sm.Machine
	local        *sm.LocalBatch // for the reply of the entry that is being applied
	appliedIndex int
	lagsUntil    time.Duration
	process      *simProcess
}

// simProcess is what a node loses when it is killed. It is the Writer of its Cluster.
type simProcess struct {
	*simNode
	cluster *Cluster
	conns   []*simConn // that it has accepted

	isOperating bool // it runs RAFT SHARD
}

func (s *simCluster) addShard(semantics uint64) {
	g := &simShard{simCluster: s, id: uint64(len(s.shards) + 1)}
	s.shards = append(s.shards, g)
	g.log = []simEntry{{data: sm.AppendIncarnate(nil, 1, 1)}}
	for i := range 2 {
		n := &simNode{simShard: g, port: int(g.id)*10 + i + 1, isLeader: i == 0}
		n.address = "node:" + strconv.Itoa(n.port)
		n.machine = sm.New(sm.Options{
			CommandTable: simCommands, StoreOptions: simulate.StoreOptions(vfs.NewMem()),
			FindLocalBatch: func(_, _, _ uint64) *sm.LocalBatch { return n.local },
			OnSlotsChanged: func(old, t *slot.Table) { n.process.cluster.TableChanged(old, t) },
			RedirectReply:  func(t *slot.Table, number int) resp.Value { return n.process.cluster.Redirect(t, number) },
		})
		_, err := n.machine.Open("/data")
		s.Must(err)
		g.members, s.nodes = append(g.members, n), append(s.nodes, n)
		n.start()
	}
	g.commitCommand(sm.SemanticsCommand, fmt.Sprint(semantics))
}

func (n *simNode) start() {
	p, clock, no := &simProcess{simNode: n}, members.NewClock(nil), func() bool { return false }
	clock.Observe(n.Now().Milliseconds())
	p.cluster = New(Options{
		Conf: simConf, Log: slog.New(slog.DiscardHandler), Clock: clock, Writer: p, DescribeGroup: n.describeGroup,
		IsNewGroup: no, ClientsPaused: no,
		IsLeader:       func() bool { return n.isLeader },
		GrowthRefusal:  func() resp.Value { return resp.None },
		AddLogBytes:    func(int) {},
		ShardsPassword: func() string { return "secret" },
		Alarms:         func() []health.Alarm { return nil },
		ReplicaLink:    func() health.ReplicationLink { return health.ReplicationLink{} },
	})
	p.cluster.connect, p.cluster.startWorker = p.connect, p.startWorker
	p.cluster.SetMachine(n.machine)
	p.cluster.logReplayed.Store(true)
	n.process = p
	for _, j := range p.cluster.periodicJobs {
		p.cluster.Go(func() {
			for p.pause(j.description, jobEvery) {
				if !p.jobsStopped {
					_ = p.cluster.stepJob(j) // the next round tries again
				}
			}
		})
	}
}

func (p *simProcess) isDead() bool { return p.cluster.ctx.Err() != nil }

func (p *simProcess) kill() {
	p.cluster.Stop()
	p.cluster.Wait()
	for _, c := range p.conns {
		p.After(p.delay(), c.reset)
	}
}

func (n *simNode) describeGroup() Group {
	g := Group{ID: n.id, HasLeader: true}
	for _, m := range n.members {
		g.Nodes = append(g.Nodes, Node{ID: uint64(m.port), Host: "node", Port: m.port, PlainPort: m.port, Up: true, Self: m == n})
	}
	if n.members[1].isLeader {
		g.Nodes[0], g.Nodes[1] = g.Nodes[1], g.Nodes[0]
	}
	return g
}

func (s *simShard) commitCommand(words ...string) {
	s.commit(sm.AppendCommand(nil, 0, simulate.Args(words...)), s.members[0], func(reply []byte) {
		if reply[0] == '-' {
			s.Failf("%s: %s", words[0], reply)
		}
	})
}

func (s *simShard) commit(request []byte, proposer *simNode, onReply func([]byte)) {
	h := sm.BatchHeader{Node: 1, Incarnation: 1, Number: uint64(len(s.log)), Now: s.Now().Milliseconds(), Seed: s.Rand.Uint64(), Count: 1}
	s.log = append(s.log, simEntry{sm.SealBatchFor(proposer.machine.Semantics(), nil, h, request), request, proposer, onReply})
	for _, n := range s.members {
		n.catchUp(func() {})
	}
}

// catchUp calls done when the member has applied all that is committed now.
func (n *simNode) catchUp(done func()) {
	index := len(n.log)
	n.After(max(0, n.lagsUntil-n.Now())+n.Around(n.latency), func() {
		for n.appliedIndex < index {
			n.applyNext()
		}
		done()
	})
}

func (n *simNode) applyNext() {
	e := n.log[n.appliedIndex]
	n.appliedIndex++
	n.local = nil
	if e.proposer == n {
		n.local = &sm.LocalBatch{Ops: []sm.LocalOp{{Kind: sm.OpRequest, Proto: resp.RESP2}}}
	}
	n.Must(n.machine.Apply(func(yield func(uint64, []byte) bool) { yield(uint64(n.appliedIndex), e.data) }))
	if n.appliedIndex > n.newestIndex {
		n.newestIndex = n.appliedIndex
		n.checkTable(n.machine.Slots())
	}
	if n.local != nil {
		e.onReply(n.local.EncodedReplies)
	}
}

// checkTable checks that no two shards serve one slot.
func (s *simShard) checkTable(t *slot.Table) {
	old := s.newestTable
	s.newestTable = t
	if old == t || old == nil {
		return
	}
	if formatMove(t.Import) != formatMove(old.Import) || t.Handoff != old.Handoff || t.Stale != old.Stale {
		s.Notef("shard %d serves [%v], imports %s, hands off %s, sweeps [%v]", s.id, t.Served(),
			formatMove(t.Import), formatMove(t.Handoff), t.Stale)
	}
	switch gained := !t.Served().Without(old.Served()).Empty(); {
	case old.Import != nil && t.Import == nil && gained:
		s.Reach("an import is committed")
	case old.Import != nil && t.Import == nil:
		s.Reach("an import is aborted")
	case old.Handoff != nil && gained:
		s.Reach("a handoff is aborted")
	case t.Import != nil && t.Import.Cursor == nil:
		s.Reach("a page has several pieces")
	case t.Import != nil && t.Import.CaughtUp && t.Import.Slots.HasKey([]byte("a")) && s.clients.wantsLargeWrite:
		s.clients.wantsLargeWrite = false
		s.shards[t.Import.Peer-1].writeManyKeys()
	}
	for _, other := range s.shards {
		if both := t.Served().Intersect(other.newestTable.Served()); other != s && other.newestTable != nil && !both.Empty() {
			s.Failf("shards %d and %d both serve %v", s.id, other.id, both)
		}
	}
}

func formatMove(m *slot.Move) string {
	if m == nil {
		return "nothing"
	}
	return fmt.Sprintf("[%v] (move %04x with shard %d, %d pages)", m.Slots, uint16(m.Number), m.Peer, m.Pages)
}

// propose has all outcomes of a real proposal. One that times out may still be applied, much later.
func (p *simProcess) propose(request []byte) []byte {
	if reply := p.scriptedReply(request); !reply.IsNone() {
		return reply.Encode(resp.RESP2)
	}
	replies := make(chan []byte, 2)
	unknown := commit.OutcomeUnknown.Encode(resp.RESP2)
	if !p.await(string(request), func(resume func()) {
		answer := func(reply []byte) {
			replies <- reply
			resume()
		}
		timedOut := false
		p.After(p.Around(simWriteTimeout), func() {
			timedOut = true
			answer(unknown)
		})
		p.After(p.delay(), func() {
			switch {
			case !p.OneIn(p.failureOneIn):
				if p.commit(request, p.simNode, answer); timedOut {
					p.Reach("a proposal is applied after its timeout")
				}
			case p.OneIn(3):
				answer(commit.NoQuorum.Encode(resp.RESP2))
			case p.OneIn(2):
				p.commit(request, p.simNode, func([]byte) { answer(commit.ReplyLost.Encode(resp.RESP2)) })
			}
		})
	}) {
		return unknown
	}
	return <-replies
}

func (p *simProcess) SubmitDurable(db uint32, args [][]byte, done commit.ReplyCallback) {
	done(p.propose(sm.AppendCommand(nil, db, args)), false)
}

func (p *simProcess) Submit(db uint32, args [][]byte, done commit.ReplyCallback) {
	p.SubmitDurable(db, args, done)
}

func (p *simProcess) Ask(args [][]byte) (string, error) {
	reply := string(bytes.TrimSpace(p.propose(sm.AppendCommand(nil, 0, args))))
	if reply[0] == '-' {
		return "", errors.New(reply[1:])
	}
	return reply, nil
}

func (p *simProcess) AwaitReadIndex() error {
	failed := false
	if !p.await("read index", func(resume func()) {
		failed = p.OneIn(p.failureOneIn)
		p.catchUp(resume)
	}) || failed {
		return errNoQuorum
	}
	return nil
}

func (p *simProcess) AwaitSync()             {}
func (p *simProcess) Pin(uint64)             {}
func (p *simProcess) Timeout() time.Duration { return simWriteTimeout }
