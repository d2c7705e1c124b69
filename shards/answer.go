package shards

import (
	"encoding/json"
	"errors"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards/slot"
	"github.com/redoubt-db/redoubt/sm"
)

var (
	errOtherShard = errors.New("TRYAGAIN this node is no member of that shard")
	errQuestion   = errors.New("the question is not understood")
	errNoQuorum   = errors.New(string(commit.NoQuorum.Text()))
)

// Answer runs RAFT SHARD-CALL. It blocks.
func (c *Cluster) Answer(verb string, text []byte) resp.Value {
	var q question
	if json.Unmarshal(text, &q) != nil {
		return ErrorReply(errQuestion)
	}
	if verb != "CLAIM" && !c.answering.Load() {
		return members.LoadingReply
	}
	a, err := c.answer(verb, &q)
	if err != nil {
		return ErrorReply(err)
	}
	list := []resp.Value{resp.Bulk(slot.Encode(a))}
	for _, piece := range a.pieces {
		list = append(list, resp.Bulk(piece))
	}
	return resp.Array(list...)
}

func (c *Cluster) answer(verb string, q *question) (a *answer, err error) {
	if q.Sure && c.o.Writer.AwaitReadIndex() != nil {
		return nil, errNoQuorum
	}
	a = &answer{}
	switch t := c.machine.Slots(); {
	case verb == "FIT": // whether this group can join the cluster, or has done so
		if t == nil || t.Cluster != q.Cluster {
			err = c.unfit(false)
		}
	case verb == "JOIN" && q.Change != nil && q.Change.Op == slot.Join:
		err = c.change(*q.Change, q.Data)
	case verb == "PING":
	case verb == "CLAIM":
		err = c.acceptClaim(q.To)
	case t == nil || t.Cluster != q.Cluster || q.To != 0 && t.Self != q.To || !c.IsMeant(t, q.Receiver):
		err = errOtherShard
	case fromReplacedGroup(t, verb, q):
		err = errReplaced
	case verb == "HELLO":
		c.noteSender(t, q)
	case verb == "CHANGE" && q.Change != nil:
		if err = c.identifyRejoiner(t, q.Change); err == nil {
			err = c.change(*q.Change, nil)
		}
	case t.Doubt:
		err = slot.ErrDoubt
	default:
		err = c.serve(verb, q, a)
	}
	if err == nil && greets(verb) {
		a.Hello, err = c.hello(q.Have)
	}
	return a, err
}

// serve answers the questions that only a shard in good standing answers.
func (c *Cluster) serve(verb string, q *question, a *answer) (err error) {
	switch verb {
	case "LOOK": // the asking shard has news
		_, err = c.catchUp(q.From)
	case "PAGE":
		err = c.page(q, a)
	case "UNSERVED":
		err = c.checkUnserved(q)
	case "SIZES":
		a.Sizes, err = Measure(c.machine)
	case "COMMON":
		var now commonState
		now, err = c.ownCommon()
		if a.Data, a.Serial = now.encoded, now.serial; q.Semantics < uint64(keyspace.SemanticsOfRelease4) {
			a.Data = now.encodedBefore4
		}
	case "RUN":
		a.Data, err = c.runCommon(q.Args)
	case "COPY":
		err = c.copyCommon()
	case "RELAY":
		_, err = c.submit(0, append([][]byte{[]byte(sm.RelayedCommand)}, q.Args...)...)
	case "OPERATE":
		err = c.operate(q.Args)
	case "LEAD":
		err = c.o.Lead(q.Node)
	case "FOLLOW":
		err = c.o.Follow(string(q.Data))
	default:
		err = errQuestion
	}
	return err
}

// unfit is sm.Unfit for this node's state.
func (c *Cluster) unfit(first bool) (why error) {
	if err := read(c.machine, func(s *keyspace.Space) { why = sm.Unfit(s, first, c.machine.Follows()) }); err != nil {
		return err
	}
	return why
}
