package fromredis

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/conf/tlsconf"
	"github.com/redoubt-db/redoubt/fromredis/internal/redisrepl"
	"github.com/redoubt-db/redoubt/fromredis/redisdir"
	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/sm"
)

// A group can follow a Redis server as its replica while the users move their clients to the group. REPLICAOF host port starts this. When the group has all data
// of the server, REPLICAOF NO ONE ends it. Only the leader of the group has a link to the server. It proposes each command together with its place in the
// replication stream. So a new leader can continue at the place that the state has reached: see sm/follow.go.
//
// This file decides which member follows, and when. link.go handles a single connection, and group.go one to another group of Redoubt.

const (
	followRetry  = time.Second     // between two attempts to connect
	copyRetryMax = 5 * time.Minute // between two copies in a row: see retryAfter
	steadyLink   = time.Minute     // a link that has carried the stream for so long ends a row of copies

	// memoryShare is the part of the node's memory that one command, transaction or string of the followed server may take. It is copied several times
	// on its way through the log. A larger max-request-size raises the limit.
	memoryShare = 16
)

// follower is the state of following on this node.
type follower struct {
	// Only the goroutine that calls Turn uses these fields.
	seen   sm.Followed // the result of machine.Followed at the last call of Turn
	heard  uint64      // and that of machine.Heard
	told   bool        // whether the directive replicaof has been dealt with: it has taken effect, or the log says why not
	cancel context.CancelFunc

	others otherMembers // only keepFollowing uses it

	running atomic.Bool
	gaveUp  atomic.Uint64          // the run that stopped at a command that cannot be applied here; a retry would fail at the same command
	first   atomic.Pointer[string] // the server of replicaof that a new group is to follow; nil as soon as the state machine follows it
	movedAt atomic.Int64           // when Turn last saw news from the server, in monotonic nanoseconds
	link    atomic.Pointer[followLink]
	fault   atomic.Pointer[string] // the last error of the link; nil after a successful connection
}

// Follows reports whether the group follows another server, or is about to. Clients may not write then.
func (n *Intake) Follows() bool { return n.machine.Follows() || n.first.Load() != nil }

// Turn starts following when this node becomes the leader, and stops it when the node is no longer the leader. It must be called regularly, and always by the
// same goroutine. It starts its own goroutines through run. They stop when ended is closed.
func (n *Intake) Turn(leads bool, run func(func()), ended <-chan struct{}) {
	now := n.machine.Followed()
	n.seen.Run = now.Run // each attempt to connect is a new run, and no progress
	if heard := n.machine.Heard(); now != n.seen || heard != n.heard {
		n.seen, n.heard = now, heard
		n.movedAt.Store(n.Clock.Mono())
	}
	n.considerConf(&now, leads)
	wanted := leads && now.Active() && n.gaveUp.Load() != now.Run && !n.Importing() // during an import, the state machine follows a file
	switch {
	case wanted && n.running.CompareAndSwap(false, true):
		ctx, cancel := context.WithCancel(context.Background())
		n.cancel = cancel
		run(func() {
			defer n.running.Store(false)
			defer cancel()
			n.keepFollowing(ctx)
		})
		run(func() {
			select {
			case <-ended:
				cancel()
			case <-ctx.Done():
			}
		})
	case !wanted && n.cancel != nil:
		n.cancel()
		n.cancel = nil
	}
}

// considerConf makes a new group follow the server that the directive replicaof names. For any other group, replicaof has no effect, and considerConf logs a
// warning once.
func (n *Intake) considerConf(now *sm.Followed, leads bool) {
	first := n.first.Load()
	switch primary := n.Conf.View().List("replicaof"); {
	case first != nil && now.Phase != sm.FollowNobody:
		n.first.Store(nil)
		n.told = true
	case first != nil && leads && n.machine.Semantics() >= uint64(keyspace.SemanticsOfFollowing):
		if err := n.Begin(*first); err != nil && !errors.Is(err, commit.ErrUndecided) {
			n.Log.Error("The server of replicaof is not followed", "server", *first, "err", err)
			n.first.Store(nil)
			n.told = true
		}
	case first == nil && !n.told:
		n.told = true
		if len(primary) == 2 && !(now.Active() && now.Source == net.JoinHostPort(primary[0], primary[1])) {
			n.Log.Warn("replicaof counts for a new group only, and this one has data of its own or follows another server; REPLICAOF changes that", "replicaof", strings.Join(primary, " "))
		}
	}
}

// Begin makes the group follow the server at address, and waits until the log has applied this.
func (n *Intake) Begin(address string) error { return n.control("BEGIN", address) }

// End makes the group stop following, and waits until the log has applied this.
func (n *Intake) End() error { return n.control("END") }

// keepFollowing follows the server until ctx ends, and reconnects after errors. It gives up at a command or a copy that cannot be applied here.
func (n *Intake) keepFollowing(ctx context.Context) {
	last, copies := "", 0
	for ctx.Err() == nil {
		var tried attempt
		run, err := n.follow(ctx, &tried)
		n.link.Store(nil)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, redisdir.ErrLarge) {
			err = errCannotFollow{fmt.Errorf("%w; a max-request-size above %d raises the limit", err, n.most())}
		}
		text := oneLine(err.Error())
		n.fault.Store(&text)
		var hopeless errCannotFollow
		if errors.As(err, &hopeless) || errors.Is(err, redisrepl.ErrUnreadable) {
			n.gaveUp.Store(run)
			n.Log.Error("Following has stopped, and the data stay as they were in front of this command. REPLICAOF host port tries again, REPLICAOF NO ONE goes on without that server", "err", text)
			return
		}
		pause := followRetry
		if tried.steady {
			copies = 0
		} else if tried.copied {
			copies++
			pause = retryAfter(copies)
		}
		if text != last || pause > followRetry {
			n.Log.Warn("There is no link to the server that is followed", "server", n.machine.Followed().Source, "next attempt in", pause, "err", text)
			last = text
		}
		n.pause(ctx, run, pause)
	}
}

// attempt says how far a connection to the followed server came.
type attempt struct {
	copied bool // the server began a copy of all data
	steady bool // the stream went on without a copy, or for steadyLink behind one
}

// retryAfter returns the pause after so many copies in a row: 1, 4, 16 seconds and so on. Each copy costs the server a fork.
func retryAfter(copies int) time.Duration {
	return min(followRetry<<(2*min(copies-1, 8)), copyRetryMax)
}

// pause waits for a time. It returns sooner when ctx ends, or when REPLICAOF has ended the run.
func (n *Intake) pause(ctx context.Context, run uint64, left time.Duration) {
	for ; left > 0; left -= followRetry {
		select {
		case <-ctx.Done():
			return
		case <-time.After(followRetry):
		}
		if n.machine.Followed().Run != run {
			return
		}
	}
}

// most returns how many bytes a command, a transaction or a string of the followed server may have.
func (n *Intake) most() int64 {
	return max(n.Conf.Bytes("max-request-size"), n.Memory/memoryShare)
}

// errCannotFollow is the error for a command that the followed server has executed and that cannot be applied here.
type errCannotFollow struct{ error }

// source returns the settings for a connection to the Redis server at address.
func (n *Intake) source(address string) (from redisrepl.Source, err error) {
	view := n.Conf.View()
	from = redisrepl.Source{
		Address: address, User: view.String("masteruser"), Password: view.String("masterauth"),
		Port: int(view.Int("port")), Silence: time.Duration(view.Int("repl-timeout")) * time.Second,
		Most: n.most(), Renames: n.renames(),
	}
	if port := view.Int("replica-announce-port"); port != 0 {
		from.Port = int(port)
	}
	if view.Bool("tls-replication") {
		from.TLS, err = tlsconf.Source(view)
	}
	return from, err
}

// Ask sends one command to a server that is to be followed. It connects and logs in as the link
// does, by tls-replication, masteruser and masterauth.
func (n *Intake) Ask(ctx context.Context, address string, within time.Duration, args ...string) (client.Reply, error) {
	source, err := n.source(address)
	if err != nil {
		return client.Reply{}, err
	}
	raw, err := source.Connect(ctx)
	if err != nil {
		return client.Reply{}, err
	}
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	conn := client.Over(raw)
	if login := source.Login(); login != nil {
		if _, err := conn.Do(within, login...); err != nil {
			return client.Reply{}, err
		}
	}
	return conn.Do(within, args...)
}

// State describes how far the group is with following, in the terms of Redis. Only the leader has the link to the server. The other nodes conclude from the log
// whether the link is up: the server sends something every few seconds, and the leader proposes it.
type State struct {
	sm.Followed
	Host   string
	Port   int
	Link   string        // connect, sync or connected
	Silent time.Duration // see Quiet
	Fault  string        // on the leader: why it has no link
}

// State returns the present State. leads says whether this node is the leader.
func (n *Intake) State(leads bool) State {
	f := State{Followed: n.machine.Followed(), Link: "connect"}
	host, port, err := net.SplitHostPort(f.Source)
	if err == nil {
		f.Host = host
		f.Port, _ = strconv.Atoi(port)
	}
	f.Silent = n.Quiet()
	up := n.link.Load() != nil
	if !leads {
		up = f.Silent < time.Duration(n.Conf.Int("repl-timeout"))*time.Second
	} else if fault := n.fault.Load(); fault != nil && !up {
		f.Fault = *fault
	}
	switch {
	case up && f.Phase == sm.FollowCopying:
		f.Link = "sync"
	case up && f.Phase == sm.FollowStream:
		f.Link = "connected"
	}
	return f
}

// Place returns the group's place in the replication stream. It returns 0 while there is no complete copy of the server's data.
func (f *State) Place() int64 {
	if f.Phase != sm.FollowStream {
		return 0
	}
	return int64(f.Offset)
}

// Quiet returns the time since the log last had news from the server.
func (n *Intake) Quiet() time.Duration { return time.Duration(n.Clock.Mono() - n.movedAt.Load()) }

// GaveUp reports whether this node has stopped the given run at a command that cannot be applied here.
func (n *Intake) GaveUp(run uint64) bool { return n.gaveUp.Load() == run }
