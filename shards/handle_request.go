package shards

import (
	"encoding/json"
	"errors"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

var (
	errOtherShard = errors.New("TRYAGAIN this node is no member of that shard")
	errBadRequest = errors.New("the question is not understood")
	errNoQuorum   = errors.New(string(commit.NoQuorum.Text()))
)

// HandleCall runs RAFT SHARD-CALL. It blocks.
func (c *Cluster) HandleCall(verb string, text []byte) resp.Value {
	var q peerRequest
	if json.Unmarshal(text, &q) != nil {
		return ErrorReply(errBadRequest)
	}
	if verb != "CLAIM" && !c.logReplayed.Load() {
		return members.LoadingReply
	}
	a, err := c.handle(verb, &q)
	if err != nil {
		return ErrorReply(err)
	}
	list := []resp.Value{resp.Bulk(slot.Encode(a))}
	for _, piece := range a.copyPagePieces {
		list = append(list, resp.Bulk(piece))
	}
	return resp.Array(list...)
}

func (c *Cluster) handle(verb string, q *peerRequest) (a *peerResponse, err error) {
	if q.Linearizable && c.o.Writer.AwaitReadIndex() != nil {
		return nil, errNoQuorum
	}
	a = &peerResponse{}
	switch t := c.machine.Slots(); {
	case verb == "FIT": // whether this group can join the cluster, or has done so
		if t == nil || t.Cluster != q.Cluster {
			err = c.checkEligible(false)
		}
	case verb == "JOIN" && q.Change != nil && q.Change.Op == slot.JoinCluster:
		err = c.change(*q.Change, q.Data)
	case verb == "PING":
	case verb == "CLAIM":
		err = c.acceptClaim(q.To, q.Addresses)
	case verb == "SUCCEED":
		err = c.acceptSuccession(q.Change, q.Data)
	case t == nil || t.Cluster != q.Cluster || q.To != 0 && t.Self != q.To || !c.IsIntendedGroup(t, q.Receiver):
		err = errOtherShard
	case fromReplacedGroup(t, verb, q):
		err = errReplaced
	case verb == "HELLO":
		c.recordSender(t, q)
	case verb == "CHANGE" && q.Change != nil:
		err = c.change(*q.Change, nil)
	case t.Suspended:
		err = slot.ErrSuspended
	default:
		err = c.serve(verb, q, a)
	}
	if err == nil && returnsHello(verb) {
		a.Hello, err = c.hello(q.KnownTableHash)
	}
	return a, err
}

// serve handles the requests that a suspended shard must not answer.
func (c *Cluster) serve(verb string, q *peerRequest, a *peerResponse) (err error) {
	switch verb {
	case "LOOK": // the requesting shard's table has changed
		_, err = c.syncTable(q.From)
	case "PAGE":
		err = c.servePage(q, a)
	case "UNSERVED":
		err = c.checkUnserved(q)
	case "SIZES":
		a.Sizes, err = Measure(c.machine)
	case "COMMON":
		var now clusterWideSnapshot
		now, err = c.ownCommon()
		a.Data, a.Serial = now.encoded, now.usersSerial
	case "RUN":
		a.Data, err = c.runCommon(q.Args)
	case "COPY":
		err = c.copyCommon()
	case "RELAY":
		a.Counts, err = c.serveRelay(q)
	case "EVENTS":
		a.Events, err = c.Events.serve(q.Events)
	case "OPERATE":
		err = c.operate(q.Args)
	case "CONSOLE":
		a.Data, err = c.o.ServeConsole(c.ctx, q.Data)
	case "LEAD":
		err = c.o.TransferLeader(q.Node)
	case "FOLLOW":
		err = c.o.ReplicateFrom(string(q.Data))
	default:
		err = c.serveOneServer(verb, q, a)
	}
	return err
}

// checkEligible calls sm.CheckShardEligible for this node's state.
func (c *Cluster) checkEligible(first bool) (why error) {
	if err := withReadLock(c.machine, func(s *keyspace.Space) {
		why = sm.CheckShardEligible(s, first, c.machine.IsReplica())
	}); err != nil {
		return err
	}
	return why
}
