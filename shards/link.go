package shards

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/shards/slot"
)

// Shards ask each other on their client ports: RAFT SHARD-CALL verb question. The question is JSON. The reply is an array: the answer as JSON,
// and behind it the pieces of a page.

// Limits of questions.
const (
	helloMax = 2 * time.Second  // for a login, and for answers from memory
	askMax   = 10 * time.Second // for answers that need the log
	longMax  = 5 * time.Minute  // for answers that look at all keys
	idleMax  = 4                // connections that are kept to one address

	answerMax = math.MaxInt32 // bytes of an answer from a shard of this cluster; a page may have the longest string
)

// question has the arguments of all verbs: see Cluster.answer.
type question struct {
	Cluster uint64 `json:"cluster"`
	From    uint64 `json:"from"`
	To      uint64 `json:"to"` // an address may belong to another shard by now

	Sender    slot.Identity `json:"sender,omitzero"`    // the group that asks
	Receiver  slot.Identity `json:"receiver,omitzero"`  // the group that it expects
	Addresses []string      `json:"addresses,omitzero"` // HELLO: of the members of the group that asks, unless that was restored

	Semantics uint64 `json:"semantics,omitzero"` // COMMON: the version in force in the shard that asks; 0 before release 0.4.0

	Have   uint64       `json:"have,omitzero"` // Hello.Seal of the table that the asking node has
	Sure   bool         `json:"sure,omitzero"` // the answer must have all that was committed before
	Change *slot.Change `json:"change,omitzero"`
	Data   []byte       `json:"data,omitzero"`
	Slots  slot.Set     `json:"slots,omitzero"`
	Args   [][]byte     `json:"args,omitzero"`
	Node   uint64       `json:"node,omitzero"`

	DB       uint32    `json:"db,omitzero"`
	Unserved *Unserved `json:"unserved,omitzero"`
}

// answer has the results of all verbs.
type answer struct {
	Hello  *Hello `json:"hello,omitzero"`
	Data   []byte `json:"data,omitzero"`
	Serial uint64 `json:"serial,omitzero"` // of users
	Sizes  []Size `json:"sizes,omitzero"`

	Next      mvcc.Place `json:"next,omitzero"`
	Newest    bool       `json:"newest,omitzero"`
	Semantics uint64     `json:"semantics,omitzero"`
	pieces    [][]byte
}

// line is a connection to a node of another shard.
type line struct {
	*client.Conn
	raw   net.Conn
	close func()
}

// dial connects and logs in with the key of the shards. Without a key it logs in as masteruser. The connection is closed when ctx ends.
func (c *Cluster) dial(ctx context.Context, address, key string) (*line, error) {
	view := c.o.Conf.View()
	conn, err := members.Connect(ctx, view, address)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	l := &line{client.Over(conn), conn, func() { stop(); conn.Close() }}
	if key != "" {
		l.Allow(answerMax)
		_, err = l.Do(helloMax, "AUTH", keyspace.ShardsUser, key)
	} else if password := view.String("masterauth"); password != "" {
		_, err = l.Do(helloMax, "AUTH", cmp.Or(view.String("masteruser"), "default"), password)
	}
	if err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

func (l *line) ask(within time.Duration, verb string, q *question) (*answer, error) {
	r, err := l.Do(within, "RAFT", "SHARD-CALL", verb, string(slot.Encode(q)))
	if err != nil {
		return nil, err
	}
	var a answer
	if len(r.List) == 0 || json.Unmarshal([]byte(r.List[0].Text), &a) != nil || a.Hello == nil && greets(verb) {
		return nil, client.ErrReply
	}
	for _, piece := range r.List[1:] {
		a.pieces = append(a.pieces, []byte(piece.Text))
	}
	return &a, nil
}

// greets reports whether the answer to a verb has a Hello.
func greets(verb string) bool { return verb == "HELLO" || verb == "CHANGE" || verb == "FIT" }

// askAt asks the node at an address, over a connection that is kept for the next question. sent reports whether the node may have got it.
func (c *Cluster) askAt(address string, within time.Duration, verb string, q *question) (a *answer, sent bool, err error) {
	if l := c.borrow(address); l != nil {
		a, err = l.ask(within, verb, q)
		c.giveBack(address, l, err)
		if err == nil || client.Refused(err) || os.IsTimeout(err) || verb == "RELAY" { // otherwise the node may have restarted
			return a, true, err
		}
	}
	l, err := c.dial(c.life, address, c.o.Key())
	if err != nil {
		return nil, false, err
	}
	a, err = l.ask(within, verb, q)
	c.giveBack(address, l, err)
	return a, true, err
}

// giveBack keeps or closes a connection whose question has ended with err.
func (c *Cluster) giveBack(address string, l *line, err error) {
	var closing []*line
	c.mu.Lock()
	switch {
	case err != nil && !client.Refused(err): // the others are probably broken too
		closing = append(c.idle[address], l)
		delete(c.idle, address)
	case len(c.idle[address]) == idleMax:
		closing = []*line{l}
	default:
		c.idle[address] = append(c.idle[address], l)
	}
	c.mu.Unlock()
	for _, l := range closing {
		l.close()
	}
}

func (c *Cluster) borrow(address string) (l *line) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if list := c.idle[address]; len(list) > 0 {
		l, c.idle[address] = list[0], list[1:] // the oldest, so that none is closed for being idle
	}
	return l
}

// ask asks a shard, which may be this one. It tries one member after the other, the leader first. So all questions but RELAY may arrive twice.
func (c *Cluster) ask(id uint64, within time.Duration, verb string, q question) (*answer, error) {
	t := c.machine.Slots()
	if t == nil {
		return nil, slot.ErrAlone
	}
	if q.Cluster, q.From, q.To = t.Cluster, t.Self, id; id == t.Self {
		return c.answer(verb, &q)
	}
	own := c.o.Group()
	if q.Sender, q.Receiver = t.OwnIdentity(own.ID), c.expected(t, id); verb == "HELLO" && !t.Doubt {
		q.Addresses = own.addresses()
	}
	fault := errors.New("it is not in the cluster")
	var restored *answer
	for _, address := range c.addresses(t, id) {
		a, sent, err := c.askAt(address, within, verb, &q)
		if err == nil && verb == "HELLO" {
			h := *a.Hello
			if h.Table == nil {
				last, _ := c.lastHello(id)
				h.Table = last.Table
			}
			if h.Table != nil && h.Table.Doubt { // the shard itself may still run at its other addresses
				restored = cmp.Or(restored, a)
				continue
			}
			if h.Table != nil && q.Receiver.Excludes(h.identity()) { // release 0.3.0 does not check that itself
				err = errOtherShard
			}
		}
		if err == nil || sent && (verb == "RELAY" || final(err)) {
			c.withPeer(id, func(p *peer) { p.best = address })
			return a, err
		}
		c.noteFailure(id, address, err)
		fault = err
	}
	if restored != nil {
		return restored, nil
	}
	return nil, fmt.Errorf("CLUSTERDOWN shard %s does not answer: %s", members.FormatID(id), fault.Error())
}

// noteFailure keeps clients away from an address at which another group answers.
func (c *Cluster) noteFailure(id uint64, address string, err error) {
	c.withPeer(id, func(p *peer) {
		if p.best == address {
			p.best = ""
		}
		if isStranger(err) && !slices.Contains(p.strangers, address) {
			p.strangers = append(slices.Clip(p.strangers), address)
		}
	})
}

// final reports whether an error is a reply that other members of the shard would give too.
func final(err error) bool {
	code, _, _ := strings.Cut(err.Error(), " ")
	return client.Refused(err) && !slices.Contains([]string{"LOADING", "TIMEOUT", "NOQUORUM", "TRYAGAIN"}, code)
}

// addresses returns those of a shard's members, in the order in which they are tried.
func (c *Cluster) addresses(t *slot.Table, id uint64) (list []string) {
	s := t.Shard(id)
	if s == nil {
		return nil
	}
	c.withPeer(id, func(p *peer) {
		known := slices.Concat([]string{p.best}, p.hello.addresses(), s.Addresses)
		if p.failed || p.hello.Table != nil && p.hello.Table.Doubt {
			known = append(known, c.rumoredAddresses(id)...)
		}
		for _, a := range known {
			if a != "" && !slices.Contains(list, a) {
				list = append(list, a)
			}
		}
	})
	return list
}

// changeAt proposes a change in another shard, and returns its table behind that.
func (c *Cluster) changeAt(id uint64, change slot.Change) (*slot.Table, error) {
	a, err := c.ask(id, askMax, "CHANGE", question{Change: &change})
	if err != nil {
		return nil, err
	}
	if a.Hello.Table == nil {
		return nil, slot.ErrAlone
	}
	return a.Hello.Table, nil
}
