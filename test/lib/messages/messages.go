// Package messages publishes numbered messages in a cluster of shards, and checks that a subscriber
// that stays connected gets each acknowledged one once, and in the order of its publisher.
//
// Each node has a publisher and a subscriber, with a goroutine each. Finish stops them.
package messages

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	pause    = 10 * time.Millisecond
	replyMax = time.Minute
	// outageMin is below the time after which a publisher stops waiting for a shard.
	outageMin = 2500 * time.Millisecond
	// outageMargin is for how long before and after an outage messages may be affected.
	outageMargin = 4 * time.Second

	script = "redis.call('SET', KEYS[1], 1) return redis.call('PUBLISH', ARGV[1], ARGV[2])"
)

// Options describe a Load.
type Options struct {
	Nodes   []func() string // the addresses of nodes for plain clients
	Tags    []string        // of keys; each shard has at least one
	Channel string
	// ExcusesOutages lets messages be lost or reordered around a time in which some publisher's
	// writes have not succeeded for outageMin. None may ever arrive twice.
	ExcusesOutages bool
}

// Load is the clients, and what they have seen.
type Load struct {
	Options
	stopPublishers, stopSubscribers func()

	mu       sync.Mutex
	sent     [][]message // by publisher and number
	sessions []*session
	strictAt time.Time
}

type message struct {
	sentAt, ackedAt time.Time // ackedAt is zero without a successful reply
}

// session is one connection of a subscriber.
type session struct {
	node         int
	subscribedAt time.Time
	received     map[int][]int // the numbers of each publisher
	isClosed     bool
}

// Start starts the clients. Until BeStrict, only duplicates are wrong.
func Start(o Options) *Load {
	l := &Load{Options: o, sent: make([][]message, len(o.Nodes))}
	l.stopSubscribers, l.stopPublishers = l.repeat(l.subscribe), l.repeat(l.publish)
	return l
}

// BeStrict makes the later messages count.
func (l *Load) BeStrict() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.strictAt = time.Now()
}

// repeat runs a client at each node, and connects it again whenever it returns.
func (l *Load) repeat(run func(ctx context.Context, c *wire.Conn, node int)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for node, address := range l.Nodes {
		running.Go(func() {
			for pace := time.Tick(5 * pause); ctx.Err() == nil; <-pace {
				if c, err := wire.Dial(address(), time.Second); err == nil {
					forget := context.AfterFunc(ctx, func() { c.Close() })
					run(ctx, c, node)
					forget()
					c.Close()
				}
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// publish sends pipelines of one to three messages, in every way in turn.
func (l *Load) publish(ctx context.Context, c *wire.Conn, node int) {
	for pace := time.Tick(pause); ctx.Err() == nil; <-pace {
		l.mu.Lock()
		first := len(l.sent[node])
		l.sent[node] = append(l.sent[node], slices.Repeat([]message{{sentAt: time.Now()}}, 1+first%3)...)
		end := len(l.sent[node])
		l.mu.Unlock()
		var replyCounts []int
		for n := first; n < end; n++ {
			commands := l.commands(node, n)
			for _, args := range commands {
				c.Append(args...)
			}
			replyCounts = append(replyCounts, len(commands))
		}
		c.Deadline(time.Now().Add(replyMax))
		err := c.Flush()
		for i, count := range replyCounts {
			var reply wire.Reply
			for ; count > 0 && err == nil; count-- {
				reply, err = c.Read()
			}
			if err != nil {
				return
			}
			if reply.Err() == nil {
				l.mu.Lock()
				l.sent[node][first+i].ackedAt = time.Now()
				l.mu.Unlock()
			}
		}
	}
}

// ways is the number of different requests of a publisher.
func (l *Load) ways() int { return 2 + 2*len(l.Tags) }

func (l *Load) commands(node, n int) [][]string {
	text, way := fmt.Sprint(node, " ", n), n%l.ways()
	switch {
	case way == 0:
		return [][]string{{"PUBLISH", l.Channel, text}}
	case way == 1:
		return [][]string{{"SPUBLISH", l.Channel, text}}
	case way < 2+len(l.Tags):
		return [][]string{{"MULTI"}, {"SET", l.Tags[way-2] + l.Channel, "1"}, {"PUBLISH", l.Channel, text}, {"EXEC"}}
	}
	return [][]string{{"EVAL", script, "1", l.Tags[way-2-len(l.Tags)] + l.Channel, l.Channel, text}}
}

func (l *Load) subscribe(_ context.Context, c *wire.Conn, node int) {
	s := &session{node: node, received: map[int][]int{}}
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		s.isClosed = true
	}()
	c.Deadline(time.Time{})
	c.Append("SUBSCRIBE", l.Channel)
	c.Append("SSUBSCRIBE", l.Channel)
	for err := c.Flush(); err == nil; {
		var reply wire.Reply
		if reply, err = c.Read(); err != nil {
			return
		}
		l.mu.Lock()
		if len(reply.Elems) != 3 || reply.Elems[0].Text == "sunsubscribe" { // as before the shards are one server
			if s.subscribedAt.IsZero() {
				l.sessions = append(l.sessions, s)
			}
			s.subscribedAt = time.Now().Add(time.Hour)
			c.Deadline(time.Now().Add(time.Second)) // it listens for duplicates, and then tries again
			l.mu.Unlock()
			continue
		}
		var publisher, n int
		if _, scanErr := fmt.Sscan(reply.Elems[2].Text, &publisher, &n); scanErr == nil {
			s.received[publisher] = append(s.received[publisher], n)
		} else if reply.Elems[0].Text == "ssubscribe" {
			s.subscribedAt, l.sessions = time.Now(), append(l.sessions, s)
		}
		l.mu.Unlock()
	}
}

// AwaitProgress returns when each node's subscriber has got a new message of each publisher, after
// that has succeeded in every way.
func (l *Load) AwaitProgress() error {
	since := time.Now()
	return process.Until(2*replyMax, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for node := range l.Nodes {
			for publisher, sent := range l.sent {
				if !slices.ContainsFunc(l.sessions, func(s *session) bool {
					received := s.received[publisher]
					return s.node == node && !s.isClosed && s.subscribedAt.Before(time.Now()) &&
						len(received) > l.ways() && sent[received[len(received)-1-l.ways()]].sentAt.After(since)
				}) {
					return fmt.Errorf("the subscriber at %s does not hear the publisher at %s", l.Nodes[node](), l.Nodes[publisher]())
				}
			}
		}
		return nil
	})
}

// Finish stops the clients, and checks all messages. It returns how many deliveries were required.
func (l *Load) Finish() (required int, err error) {
	err = l.AwaitProgress()
	l.Stop()
	outages := l.outages()
	counts := func(m message) bool {
		isExcused := slices.ContainsFunc(outages, func(o [2]time.Time) bool {
			return m.ackedAt.After(o[0].Add(-outageMargin)) && m.sentAt.Before(o[1].Add(outageMargin))
		})
		return !m.ackedAt.IsZero() && !l.strictAt.IsZero() && m.sentAt.After(l.strictAt) && !isExcused
	}
	for _, s := range l.sessions {
		for publisher, sent := range l.sent {
			n, wrong := check(s.received[publisher], func(i int) bool { return counts(sent[i]) && sent[i].sentAt.After(s.subscribedAt) })
			if required += n; wrong != "" {
				err = errors.Join(err, fmt.Errorf("the subscriber at node %d, of the publisher at node %d: %s", s.node, publisher, wrong))
			}
		}
	}
	return required, err
}

// Stop stops the clients. It may be called again.
func (l *Load) Stop() {
	l.stopPublishers()
	l.stopSubscribers()
}

// outages returns the beginnings and ends of the excused times.
func (l *Load) outages() (list [][2]time.Time) {
	for _, sent := range l.sent {
		lastByWay := make([]time.Time, l.ways())
		for n, m := range sent {
			if last := &lastByWay[n%l.ways()]; l.ExcusesOutages && !m.ackedAt.IsZero() {
				if last.IsZero() {
					*last = sent[0].sentAt
				}
				if m.ackedAt.Sub(*last) > outageMin {
					list = append(list, [2]time.Time{*last, m.ackedAt})
				}
				*last = m.ackedAt
			}
		}
	}
	return list
}

// check takes the numbers that one connection has received from one publisher. Those that count
// must be in order, and without a gap up to the last.
func check(received []int, counts func(n int) bool) (required int, wrong string) {
	hasArrived, next := map[int]bool{}, 0
	for _, n := range received {
		if hasArrived[n] {
			return required, "message " + strconv.Itoa(n) + " has arrived twice"
		}
		if hasArrived[n] = true; !counts(n) {
			continue
		}
		for ; next < n; next++ {
			if counts(next) && !hasArrived[next] {
				return required, fmt.Sprintf("message %d has arrived without or before %d", n, next)
			}
		}
		required++
	}
	return required, ""
}
