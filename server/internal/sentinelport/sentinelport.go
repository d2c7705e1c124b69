// Package sentinelport answers clients that are configured for Redis Sentinel. It shows the leader
// as the master, the other members as replicas, and their ports of this kind as further Sentinels.
// It reports this member's view, stores nothing, never votes, and has no access to the data.
//
// # Goroutines
//
//   - Serve starts one for each listener, and one that watches the leader. Close waits for them.
//   - A connection has one that reads and one that writes. They exit when it is closed.
package sentinelport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/resp"
)

const (
	// leaderlessMax is how long queries wait for an election. Then the connections are closed,
	// so that clients ask another member.
	leaderlessMax    = 2 * time.Second
	leaderlessPoll   = 50 * time.Millisecond // the leader's address may become known without an event
	acceptRetryDelay = 100 * time.Millisecond
)

// Member is a member of the group, as clients reach it.
type Member struct {
	Host                     string
	Port                     int
	SentinelPort             int // 0 if it has none, or has not reported it yet
	RunID                    string
	AppliedIndex             uint64
	IsSelf, IsLeader, IsDown bool
}

// Options are what a Service needs from its node. Any goroutine may call the functions.
type Options struct {
	Conf             *conf.Set
	RunID            string
	Members          func() []Member
	Changed          func() <-chan struct{} // returns a channel that the next change of leader closes
	IsShard          func() bool
	DataHasPassword  func() bool  // for protected mode
	OtherClientCount func() int64 // connections of other ports, which also count toward maxclients
}

// Service serves sentinel-port.
type Service struct {
	o          Options
	masterName string
	listeners  []net.Listener
	ctx        context.Context // canceled by Close
	cancel     context.CancelFunc
	done       sync.WaitGroup
	openConns  atomic.Int64
	lastID     atomic.Int64
	leaderless atomic.Bool // there has been no leader for leaderlessMax

	mu       sync.Mutex // taken before session.mu
	sessions map[*session]struct{}
}

// Serve serves the listeners until Close.
func Serve(o Options, listeners []net.Listener) *Service {
	svc := &Service{o: o, masterName: o.Conf.String("sentinel-master-name"), listeners: listeners, sessions: map[*session]struct{}{}}
	svc.ctx, svc.cancel = context.WithCancel(context.Background())
	leader, _ := leaderOf(o.Members())
	svc.done.Go(func() { svc.watchLeader(leader) })
	for _, l := range listeners {
		svc.done.Go(func() { svc.accept(l) })
	}
	return svc
}

// Connections returns the number of open connections. svc may be nil.
func (svc *Service) Connections() int64 {
	if svc == nil {
		return 0
	}
	return svc.openConns.Load()
}

// Close announces the current leader if it is new, and closes all listeners and connections.
func (svc *Service) Close() {
	for _, l := range svc.listeners {
		l.Close()
	}
	svc.cancel()
	svc.done.Wait()
	svc.forEachSession((*session).close)
}

func (svc *Service) accept(l net.Listener) {
	for {
		conn, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			time.Sleep(acceptRetryDelay)
		case svc.Connections()+svc.o.OtherClientCount() >= svc.o.Conf.Int("maxclients"):
			if plain, ok := conn.(*net.TCPConn); ok { // TLS would wait for a handshake
				_, _ = plain.Write(errMaxClients.Encode(resp.RESP2))
			}
			conn.Close()
		default:
			svc.startSession(conn)
		}
	}
}

func (svc *Service) forEachSession(fn func(*session)) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	for s := range svc.sessions {
		fn(s)
	}
}

// watchLeader announces each leader that follows the given one, and disconnects the clients when
// there is none.
func (svc *Service) watchLeader(announced Member) {
	var lostAt time.Time
	for {
		closing, changed := svc.ctx.Err() != nil, svc.o.Changed()
		var poll <-chan time.Time
		if leader, ok := leaderOf(svc.o.Members()); ok {
			svc.announce(announced, leader)
			announced, lostAt = leader, time.Time{}
		} else if poll = time.After(leaderlessPoll); lostAt.IsZero() {
			lostAt = time.Now()
		}
		expired := !lostAt.IsZero() && time.Since(lostAt) >= leaderlessMax
		if was := svc.leaderless.Swap(expired); expired && !was {
			svc.forEachSession((*session).close)
		}
		if closing {
			return
		}
		select {
		case <-changed:
		case <-poll:
		case <-svc.ctx.Done():
		}
	}
}

// announce publishes a change of leader. node-redis listens only for the second message.
func (svc *Service) announce(old, leader Member) {
	if old.Host == "" || old.address() == leader.address() {
		return
	}
	switched := fmt.Sprintf("%s %s %d %s %d", svc.masterName, old.Host, old.Port, leader.Host, leader.Port)
	demoted := fmt.Sprintf("slave %s %s %d @ %s %s %d", old.address(), old.Host, old.Port, svc.masterName, leader.Host, leader.Port)
	svc.forEachSession(func(s *session) {
		s.publish("+switch-master", switched)
		s.publish("+slave", demoted)
	})
}

// awaitLeader returns the group as soon as it has a leader. ok is false if that takes too long.
func (svc *Service) awaitLeader() (g groupView, ok bool) {
	for {
		changed := svc.o.Changed()
		g = groupView{name: svc.masterName, members: svc.o.Members()}
		if g.leader, ok = leaderOf(g.members); ok || svc.leaderless.Load() {
			return g, ok
		}
		select {
		case <-changed:
		case <-time.After(leaderlessPoll):
		case <-svc.ctx.Done():
			return g, false
		}
	}
}
