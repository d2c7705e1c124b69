package chaos

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	awayValue       = 1 << 20
	awayWrites      = 90 // more than the log keeps for members that are away
	awayConnections = 3  // connections that write them
)

func memberFaults() []fault {
	return append(damageFaults(), []fault{
		{"add or remove a member", nothing, (*lane).changeMembers},
		{"replace a member", nothing, (*lane).replace},
		{"a machine never returns, and a follower restarts", nothing, (*lane).restartWithOneDead},
		{"a snapshot is needed", minutes, (*lane).away},
		{"a snapshot overtakes a write", minutesAndCuts, (*lane).overtakeWrite},
		{"the leader is cut off and told to remove the others", cuts, (*lane).removeQuorumWhileIsolated},
	}...)
}

// changeMembers adds the fourth node, or removes it for ever.
func (l *lane) changeMembers() error {
	extra := l.rig.Nodes[voters]
	if extra.Srv != nil {
		return l.removeExtra()
	}
	return l.join(extra, l.any())
}

func (l *lane) removeExtra() error {
	if extra := l.rig.Nodes[voters]; extra.Srv != nil {
		return l.remove(extra, l.voters())
	}
	return nil
}

// join starts a node on an empty directory.
func (l *lane) join(n, by *cluster.Node) error {
	if err := errors.Join(os.RemoveAll(n.Dir), os.MkdirAll(n.Dir, 0o755)); err != nil {
		return err
	}
	return n.Start("--join", by.Addr())
}

// remove asks others to remove a node, and waits for its process to end.
func (l *lane) remove(n *cluster.Node, others []*cluster.Node) error {
	asked := 0
	err := process.Until(startMax, func() error {
		by := others[asked%len(others)]
		asked++
		if by == n {
			by = others[asked%len(others)]
		}
		r, err := by.Do("RAFT", "REMOVE", n.Addr())
		if strings.Contains(r.Text, "no member") {
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	select {
	case <-n.Srv.Done():
	case <-time.After(startMax):
		return fmt.Errorf("%s was removed and is still there\n%s", n.Name, n.Srv.Tail())
	}
	n.Srv = nil
	return nil
}

// replace removes a voter for ever, and starts an empty node in its place.
func (l *lane) replace() error {
	n := l.any()
	by := l.other(n)
	if err := l.keepOldVoter(n); err != nil {
		return err
	}
	if err := l.rig.AwaitVoters(l.members()); err != nil { // the others must be enough for a quorum
		return err
	}
	if err := l.remove(n, l.voters()); err != nil {
		return err
	}
	l.sleepUpTo(l.faultMax)
	if err := l.join(n, by); err != nil {
		return err
	}
	return l.rig.AwaitVoters(l.members())
}

// members is how many nodes there are.
func (l *lane) members() int {
	if l.rig.Nodes[voters].Srv != nil {
		return voters + 1
	}
	return voters
}

// away keeps a node down until the log has been truncated past it, and kills it while it catches
// up.
func (l *lane) away() error {
	if l.source != nil { // its log is filled by writes of clients, which a replica group refuses
		l = &lane{harness: l.source, rng: l.rng}
	}
	n := l.any()
	n.Kill()
	if err := l.truncateLog(n); err != nil {
		return err
	}
	if l.rng.IntN(2) == 0 {
		if err := n.Launch(); err != nil {
			return err
		}
		l.sleepUpTo(l.faultMax)
		n.Kill()
	}
	return n.Start()
}

// truncateLog returns when the others have dropped log entries that a node lacks.
func (l *lane) truncateLog(n *cluster.Node) error {
	by := l.other(n)
	applied := l.applied(by)
	return process.Until(2*startMax, func() error {
		if err := l.fill(by); err != nil {
			return err
		}
		for _, x := range l.voters() {
			if x != n {
				_, _ = x.Do("RAFT", "SNAPSHOT")
			}
		}
		info, err := by.Info()
		if first, _ := strconv.Atoi(info["log-first"]); err == nil && first <= applied {
			err = fmt.Errorf("the log begins with %d, and not behind %d", first, applied)
		}
		return err
	})
}

// overtakeWrite sends a small or a large write to a node that receives nothing until it needs a
// snapshot. That is how a client gets -APPLIED, and then the write must be there. It uses the
// fourth node, where the write does not have to wait for a batch of other clients.
func (l *lane) overtakeWrite() error {
	if l.source != nil {
		l = &lane{harness: l.source, rng: l.rng}
	}
	n := l.rig.Nodes[voters]
	if n.Srv == nil {
		if err := l.join(n, l.any()); err != nil {
			return err
		}
	}
	insist := func(args ...string) (r wire.Reply, err error) {
		err = process.Until(startMax, func() error { r, err = n.Do(args...); return err })
		return r, err
	}
	key, items := fmt.Sprint(l.tag, "overtaken:", l.now().Milliseconds()), []int64{1, 25_000}[l.rng.IntN(2)]
	_, err := insist("CONFIG", "SET", "write-timeout", strconv.FormatInt(startMax.Milliseconds(), 10))
	if _, err2 := insist("SET", l.tag+"settled", n.Name); err != nil || err2 != nil {
		return errors.Join(err, err2)
	}
	c, err := wire.Dial(n.Addr(), startMax)
	if err != nil {
		return err
	}
	defer c.Close()
	c.Append("EVAL", "for i=1,ARGV[1] do redis.call('RPUSH',KEYS[1],i) end return 1", "1", key, strconv.FormatInt(items, 10))
	err = l.cutOff(false, true, n)
	_ = c.Flush() // if the connection has ended, the outcome is unknown
	err = errors.Join(err, l.truncateLog(n))
	l.net.heal()
	c.Deadline(time.Now().Add(2 * startMax))
	r, lost := c.Read()
	l.Logf("          a write of %d items: %s", items, r)
	length, err2 := insist("LLEN", key)
	if lost == nil && err2 == nil && (r.Err() == nil || errorOutcome(r.Text) == applied) && length.Int != items {
		err2 = fmt.Errorf("the reply to a write of %d items was %s, and the list has %d", items, r, length.Int)
	}
	_, err3 := insist("DEL", key)
	return errors.Join(err, err2, err3, l.removeExtra())
}

func (l *lane) applied(n *cluster.Node) int {
	info, _ := n.Info()
	i, _ := strconv.Atoi(info["applied"])
	return i
}

func (l *lane) fill(n *cluster.Node) error {
	value := strings.Repeat("x", awayValue)
	failed := make([]error, awayConnections)
	var all sync.WaitGroup
	for i := range failed {
		all.Go(func() {
			c, err := wire.Dial(n.Addr(), time.Second)
			if err != nil {
				failed[i] = err
				return
			}
			defer c.Close()
			for range awayWrites / awayConnections {
				c.Deadline(time.Now().Add(replyMax))
				if _, failed[i] = c.Do("SET", l.tag+"away", value); failed[i] != nil {
					return
				}
			}
			_, failed[i] = c.Do("DEL", l.tag+"away")
		})
	}
	all.Wait()
	return errors.Join(failed...)
}

// removeQuorumWhileIsolated cuts the leader off and tells it to remove the others, which must fail.
func (l *lane) removeQuorumWhileIsolated() error {
	n := l.leader()
	defer l.net.heal()
	if err := l.cutOff(true, true, n); err != nil {
		return err
	}
	var all sync.WaitGroup
	for _, x := range l.voters() {
		if x != n {
			all.Go(func() {
				// The other lane may break the connection. The node would go on trying, and would
				// succeed after the cut. So the request is repeated until the node says that it has
				// given up.
				_ = process.Until(startMax, func() error {
					r, err := n.Do("RAFT", "REMOVE", x.Addr(), "FORCE")
					switch {
					case err == nil:
						l.Errorf("%s is cut off, and removed %s: %s", n.Name, x.Name, r)
					case r.Kind != '-':
						return err
					}
					return nil
				})
			})
		}
	}
	all.Wait() // they give up
	return nil
}
