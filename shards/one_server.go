package shards

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/pool"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/keyspace/subscribers"
	"github.com/redoubt-db/redoubt/resp"
)

// With cross-shard split and client-scope group, the shards are one server for plain clients. This
// file asks the other shards for what is not a key: subscribers, scripts and statistics. A shard
// that is down is left out, and one that does not answer delays only the first request.
//
// A script is not copied when it is stored. A shard that lacks it asks the others when it is
// called, which also covers those that were down, or were added later.

// keyCountsWaitMax is short, because health checks send INFO.
const keyCountsWaitMax = 250 * time.Millisecond

// IsOneServer reports whether those directives are in force.
func (c *Cluster) IsOneServer() bool {
	t, space := c.machine.Slots(), c.machine.Space()
	return t != nil && !t.Suspended && space != nil && space.Subscribers.InUse.Load() && c.splitsCommands.Load() &&
		c.machine.Semantics() >= uint64(keyspace.SemanticsOfOneServer)
}

// OtherNodes returns the client addresses of the other shards' members, with their IDs. It leaves
// out those that are down.
func (c *Cluster) OtherNodes() (ids []uint64, addresses []string) {
	t := c.machine.Slots()
	for i := 0; t != nil && !t.Suspended && i < len(t.Shards); i++ {
		if id := t.Shards[i].ID; id != t.Self && !c.isSilent(id) {
			h, _ := c.lastHello(id)
			for _, n := range h.Nodes {
				if n.Up && n.Port != 0 {
					ids, addresses = append(ids, n.ID), append(addresses, n.address())
				}
			}
		}
	}
	return ids, addresses
}

// DialNode connects to one of OtherNodes. The connection outlasts ctx.
func (c *Cluster) DialNode(ctx context.Context, address string) (*client.Conn, error) {
	l, err := c.dial(ctx, address, c.o.ShardsPassword())
	if err != nil {
		return nil, err
	}
	l.ignoreContext()
	return l.Conn, nil
}

// askOthers sends a request to all shards but one, and returns the responses that come in time.
func (c *Cluster) askOthers(except uint64, wait time.Duration, verb string, q peerRequest) map[uint64]*peerResponse {
	t, end := c.machine.Slots(), time.Now().Add(wait)
	var mu sync.Mutex
	var calls pool.Group
	responses := map[uint64]*peerResponse{}
	for i := 0; t != nil && i < len(t.Shards); i++ {
		id, isSlow := t.Shards[i].ID, false
		c.withPeer(id, func(p *peerShard) { isSlow = p.overdueCalls > 0 && p.overdueWait >= wait })
		if id == except || isSlow || c.isDown(id) {
			continue
		}
		calls.Go(func() {
			if a := c.askUntil(id, end, wait, verb, q); a != nil {
				mu.Lock()
				defer mu.Unlock()
				responses[id] = a
			}
		})
	}
	calls.Wait()
	return responses
}

// askUntil returns nil if a shard has not answered at the end. Until it answers again, the
// shard is then left out of those that would wait no longer.
func (c *Cluster) askUntil(id uint64, end time.Time, wait time.Duration, verb string, q peerRequest) *peerResponse {
	response, began := make(chan *peerResponse, 1), time.Now()
	c.runUntil(end, func() {
		a, err := c.call(id, attemptTimeMin, verb, q)
		if err != nil {
			a = nil
		}
		response <- a
	})
	if len(response) > 0 {
		if a := <-response; a != nil || time.Since(began) < attemptTimeMin {
			return a
		}
	}
	c.withPeer(id, func(p *peerShard) { p.overdueCalls, p.overdueWait = p.overdueCalls+1, wait })
	c.Go(func() {
		for c.ctx.Err() == nil && len(c.LinkAddresses(id)) > 0 && !c.isDown(id) {
			if _, err := c.fetchHello(id, true); err == nil {
				break
			}
			c.sleep(retryEvery)
		}
		c.withPeer(id, func(p *peerShard) { p.overdueCalls = max(0, p.overdueCalls-1) })
	})
	return nil
}

// CountSubscribers returns how many clients of the other shards subscribe to each name. It blocks.
func (c *Cluster) CountSubscribers(t *slot.Table, kind subscribers.Kind, names [][]byte) []int64 {
	sums := make([]int64, len(names))
	if t == nil {
		return sums
	}
	for _, a := range c.askOthers(t.Self, shardWaitMax, "NUMSUB", peerRequest{Linearizable: true, Kind: kind, Args: names}) {
		for i, n := range a.Counts[:min(len(a.Counts), len(sums))] {
			sums[i] += n
		}
	}
	return sums
}

// SubscribedNames adds to names those that match a pattern, and to which clients of the other
// shards subscribe. The result is sorted. It blocks.
func (c *Cluster) SubscribedNames(t *slot.Table, kind subscribers.Kind, pattern []byte, names []string) []string {
	for _, a := range c.askOthers(t.Self, shardWaitMax, "CHANNELS", peerRequest{Linearizable: true, Kind: kind, Data: pattern}) {
		for _, name := range a.Texts {
			names = append(names, string(name))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// FindScripts returns the texts that other shards have for some hashes. It blocks.
func (c *Cluster) FindScripts(t *slot.Table, hashes [][]byte) (texts [][]byte) {
	for _, a := range c.askOthers(t.Self, attemptTimeMin, "SCRIPTS", peerRequest{Linearizable: true, Args: hashes}) {
		texts = append(texts, a.Texts...)
	}
	slices.SortFunc(texts, bytes.Compare)
	return texts
}

// ChangeScripts runs SCRIPT LOAD or FLUSH in one shard, and then in the others that answer.
func (f *Forwarder) ChangeScripts(id uint64, e *Request) resp.Value {
	v := f.send(e, id)[0]
	if !v.IsError() {
		f.cluster.askOthers(id, attemptTimeMin, "SCRIPT", peerRequest{Args: e.Args[1:]})
	}
	return v
}

// KeyCounts describes the live keys of a database, for INFO.
type KeyCounts struct {
	DB                  uint32 `json:"db"`
	Keys                int64  `json:"keys"`
	Volatile            int64  `json:"volatile"`
	MeanTTL             int64  `json:"ttl"`
	HashesWithDeadlines int64  `json:"subexpiry"`
}

// OwnKeyCounts returns those of this group's databases that have keys.
func (c *Cluster) OwnKeyCounts() (list []KeyCounts) {
	_ = withReadLock(c.machine, func(s *keyspace.Space) { // without a state there are none
		now := c.o.Clock.Estimate()
		for _, db := range s.Store.View().Databases() {
			if v := c.machine.View(db.Database, now, false); v.Len() > 0 {
				list = append(list, KeyCounts{db.Database, int64(v.Len()), int64(v.Volatile()), int64(v.MeanTTL()),
					int64(v.HashesWithDeadlines())})
			}
		}
	})
	return list
}

// AllKeyCounts is OwnKeyCounts for all shards. One that does not answer counts as it did last time.
// It blocks.
func (c *Cluster) AllKeyCounts(t *slot.Table) []KeyCounts {
	responses, all := c.askOthers(t.Self, keyCountsWaitMax, "KEYSPACE", peerRequest{}), c.OwnKeyCounts()
	for _, s := range t.Shards {
		c.withPeer(s.ID, func(p *peerShard) {
			if a := responses[s.ID]; a != nil {
				p.keyCounts = a.KeyCounts
			}
			all = append(all, p.keyCounts...)
		})
	}
	slices.SortStableFunc(all, func(a, b KeyCounts) int { return int(a.DB) - int(b.DB) })
	var sums []KeyCounts
	for _, k := range all {
		if len(sums) == 0 || sums[len(sums)-1].DB != k.DB {
			sums = append(sums, KeyCounts{DB: k.DB})
		}
		sum := &sums[len(sums)-1]
		if sum.Volatile += k.Volatile; k.Volatile > 0 {
			sum.MeanTTL += int64(float64(k.MeanTTL-sum.MeanTTL) * float64(k.Volatile) / float64(sum.Volatile))
		}
		sum.Keys, sum.HashesWithDeadlines = sum.Keys+k.Keys, sum.HashesWithDeadlines+k.HashesWithDeadlines
	}
	return sums
}

// serveOneServer answers the requests of this file.
func (c *Cluster) serveOneServer(verb string, q *peerRequest, a *peerResponse) (err error) {
	switch space := c.machine.Space(); {
	case space == nil, q.Kind >= subscribers.Kinds:
		return errBadRequest
	case verb == "NUMSUB":
		for _, name := range q.Args {
			a.Counts = append(a.Counts, space.Subscribers.Count(q.Kind, name))
		}
	case verb == "CHANNELS":
		for _, name := range space.Subscribers.Names(q.Kind, q.Data) {
			a.Texts = append(a.Texts, []byte(name))
		}
	case verb == "SCRIPTS":
		for _, hash := range q.Args {
			if text, ok := c.machine.ScriptText(hash); ok {
				a.Texts = append(a.Texts, []byte(text))
			}
		}
	case verb == "SCRIPT" && len(q.Args) > 0 && slices.Contains([]string{"LOAD", "FLUSH"}, string(bytes.ToUpper(q.Args[0]))):
		_, err = c.submit(0, append([][]byte{[]byte("SCRIPT")}, q.Args...)...)
	case verb == "KEYSPACE":
		a.KeyCounts = c.OwnKeyCounts()
	default:
		return errBadRequest
	}
	return err
}
