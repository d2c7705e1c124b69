package members

import (
	"context"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/members/alarm"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

const testTimeout = 30 * time.Second

// node is a member without clients: a state, Raft, and a port that answers other members.
type node struct {
	*Group
	batcher   *replica.Batcher[*sm.LocalBatch]
	opened    chan struct{} // closed when replica and batcher are there
	closePort func()        // nil while the port is closed
}

// nodeSite is a directory and a port where a node is started, possibly several times.
type nodeSite struct {
	dir  string
	port int

	memoryBytes, softMemoryBytes int64
}

func newNodeSite(t *testing.T) nodeSite {
	t.Helper()
	port, err := process.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	return nodeSite{dir: t.TempDir(), port: port}
}

func (s nodeSite) addr() string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(s.port)) }

// open starts a node, and returns when the log accepts its requests.
func (s nodeSite) open(t *testing.T, options ...string) *node {
	t.Helper()
	set, _, err := conf.Load(append([]string{"--port", strconv.Itoa(s.port), "--dir", s.dir}, options...), strings.NewReader(""))
	if err != nil {
		t.Fatal(err)
	}
	n := &node{opened: make(chan struct{})}
	n.Group = New(Options{
		Conf: set, Log: slog.New(slog.DiscardHandler), Clock: NewClock(nil), DataDir: s.dir, RunID: strconv.FormatUint(rand.Uint64(), 16),
		NewestSemantics: sm.NewestSemantics, MemoryLimitBytes: s.memoryBytes, SoftMemoryLimitBytes: s.softMemoryBytes,
		Submit: n.submit, SubmitAndWait: n.await,
		IsLogReplayed: func() bool {
			select {
			case <-n.batcher.Ready():
				return true
			default:
				return false
			}
		},
		MemberPassword:      func() string { return "" },
		Authenticate:        func([][]byte) bool { return true },
		LocalAlarms:         func() []alarm.Alarm { return nil },
		BackupPolicy:        func() string { return "" },
		FreeDiskBytes:       func() int64 { return 0 },
		FeedCompactionLimit: func() uint64 { return 0 },
		OnHelloRound:        func() {},
		OpenEarlyPort:       func() error { return nil },
	})
	if err := n.Find(false); err != nil {
		t.Fatal(err)
	}
	machine := sm.New(sm.Options{
		CommandTable: command.NewTable(command.Families()...),
		StoreOptions: mvcc.Options{MemTableBytes: 256 << 10, BlockCacheBytes: 1 << 20, KeyHashSeed: n.JoinPlan.ScanSeed,
			ReseedIfUnused: n.JoinPlan.IsFirstStartup},
		OnMembersChanged: func(list []sm.Member) {
			n.SetAddresses(list)
			n.RequestRound()
		},
		FindLocalBatch: func(id, incarnation, number uint64) (local *sm.LocalBatch) {
			if b := n.ownBatcher(id); b != nil {
				local, _ = b.InFlight(incarnation, number)
			}
			return local
		},
		OnBatchApplied: func(id, _, number uint64) {
			if b := n.ownBatcher(id); b != nil {
				b.Applied(number)
			}
		},
		OnIncarnation: func(id, nonce, incarnation uint64) {
			if b := n.ownBatcher(id); b != nil {
				b.Incarnated(nonce, incarnation)
			}
		},
	})
	heartbeat, election := n.JoinPlan.Timing.Ticks()
	rep, err := replica.Open(replica.Options{
		TickInterval: Tick, HeartbeatTicks: heartbeat, ElectionTicks: election, RaftDir: filepath.Join(s.dir, "raft"),
		MachineDir:        filepath.Join(s.dir, "data"),
		AdvertisedAddress: n.OwnAddresses.RaftAddress, ListenAddress: n.OwnAddresses.RaftListenAddress, JoinGroupID: n.JoinPlan.GroupID,
		AddressesByNode: n.JoinPlan.RaftAddressesByNode, OnMembershipChange: n.RequestRound,
		Machine: applier{machine, n}, Logger: n.Log,
	})
	if err != nil {
		t.Fatal(err)
	}
	n.batcher = replica.NewBatcher(rep, replica.BatcherOptions[*sm.LocalBatch]{
		EncodeHeader: func(dst []byte, h replica.BatchHeader) []byte {
			return sm.SealBatch(dst, sm.BatchHeader(h), nil)
		},
		EncodeIncarnation: func(id, nonce uint64) []byte { return sm.AppendIncarnate(nil, id, nonce) },
		LogTimeMillis:     n.Clock.Estimate,
		RandomSeed:        rand.Uint64,
		NewLocal:          func() *sm.LocalBatch { return &sm.LocalBatch{} },
		OnDecided:         onDecided,
	})
	n.Start(rep, machine)
	close(n.opened)
	port, err := net.Listen("tcp", s.addr())
	if err != nil {
		t.Fatal(err)
	}
	n.closePort = serve(port, n.answer)
	t.Cleanup(n.close)
	select {
	case <-n.batcher.Ready():
	case <-time.After(testTimeout):
		t.Fatalf("the node at %s is no member", s.addr())
	}
	return n
}

// close stops the node. It may be called again.
func (n *node) close() {
	if n.closePort != nil {
		n.closePort()
		n.Stop()
		n.batcher.Close()
		n.replica.Close()
		n.closePort = nil
	}
}

// serve answers the commands at a listener, until stop is called.
func serve(l net.Listener, answer func(args [][]byte) resp.Value) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var done sync.WaitGroup
	done.Go(func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			context.AfterFunc(ctx, func() { c.Close() })
			done.Go(func() { serveConn(c, answer) })
		}
	})
	return func() {
		l.Close()
		cancel()
		done.Wait()
	}
}

func serveConn(c net.Conn, answer func(args [][]byte) resp.Value) {
	defer c.Close()
	var in resp.Reader
	var buf []byte
	for piece := make([]byte, 4096); ; {
		n, err := c.Read(piece)
		if err != nil {
			return
		}
		for buf = append(buf, piece[:n]...); len(buf) > 0; {
			args, used, err := in.Next(buf, &resp.Limits{}, true)
			if err != nil || used == 0 {
				break
			}
			_, _ = c.Write(answer(args).Append(nil, resp.RESP2))
			buf = buf[used:]
		}
	}
}

func isRaft(args [][]byte, sub string) bool {
	return len(args) >= 2 && string(args[0]) == "RAFT" && string(args[1]) == sub
}

// answer serves other members.
func (n *node) answer(args [][]byte) resp.Value {
	switch {
	case string(args[0]) == "AUTH":
		return resp.OK()
	case isRaft(args, "HELLO"):
		return n.AnswerHello(args[2:], "")
	case isRaft(args, "ADD"):
		digits, publicKey, _ := strings.Cut(string(args[2]), "/")
		id, _ := strconv.ParseUint(digits, 16, 64)
		if err := n.Add(sm.Member{NodeID: id, RaftAddress: string(args[3]), ClientAddress: string(args[4])}); err != nil {
			return resp.Error("ERR " + err.Error())
		}
		sealed, _ := n.SealKey(publicKey) // it fails unless the node has asked for the key
		return resp.BulkString(sealed)
	}
	return resp.Error("ERR unknown command")
}

// ownBatcher returns the batcher if a batch is this node's.
func (n *node) ownBatcher(id uint64) *replica.Batcher[*sm.LocalBatch] {
	select {
	case <-n.opened:
		if id == n.replica.ID() {
			return n.batcher
		}
	default:
	}
	return nil
}

type done func(reply []byte, failed bool)

func (n *node) submit(request [][]byte, then func(reply []byte, failed bool)) {
	if then == nil {
		then = func([]byte, bool) {}
	}
	batch := n.batcher.OpenFor(sm.RequestSize(request))
	batch.EncodedRequests = sm.AppendCommand(batch.EncodedRequests, 0, request)
	batch.RequestCount++
	batch.LocalState.Ops = append(batch.LocalState.Ops, sm.LocalOp{Kind: sm.OpRequest, ReplyReceiver: done(then), Proto: resp.RESP2})
	n.batcher.Done()
}

func (n *node) await(request ...[]byte) error {
	result := make(chan error, 1)
	n.submit(request, func(_ []byte, failed bool) {
		if failed {
			result <- io.ErrClosedPipe
		}
		result <- nil
	})
	return <-result
}

func onDecided(b *replica.Batch[*sm.LocalBatch], err error) {
	from := 0
	for _, op := range b.LocalState.Ops {
		var reply []byte
		if err == nil {
			reply = b.LocalState.EncodedReplies[from:op.ReplyEndOffset]
			from = op.ReplyEndOffset
		}
		op.ReplyReceiver.(done)(reply, err != nil)
	}
}

// applier adapts the state machine to replica.Machine.
type applier struct {
	*sm.Machine
	n *node
}

// Prepare pins the state for a snapshot.
func (a applier) Prepare() (replica.SnapshotSource, error) { return a.Machine.Prepare() }

// RecoverIfFits loads a snapshot, which may have applied batches of this node.
func (a applier) RecoverIfFits(r io.Reader, stop <-chan struct{}, fits func(int64) bool) error {
	err := a.Machine.RecoverIfFits(r, stop, fits)
	if err == nil {
		if b := a.n.ownBatcher(a.n.replica.ID()); b != nil {
			receipt := a.Receipt(a.n.replica.ID())
			b.Recovered(receipt.Incarnation, receipt.BatchNumber)
		}
	}
	return err
}
