package shards

import (
	"errors"
	"net"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/resp/words"
	"github.com/redoubt-db/redoubt/search"
)

// This file has what clients/internal/forward needs of the cluster.

// CloseNotice is the last line of a member that drains a forwarded client. It says that the
// commands without a reply were not executed. No reply begins with its first byte.
const CloseNotice = "^CLOSING\r\n"

// Withdrawn is the result of a command that was stopped before it took effect. The client's
// connection is then closed without a reply.
var Withdrawn = resp.Error("WITHDRAWN the connection is being closed")

// ErrDown is the reason for a command that fails at once: see Cluster.FailsFast.
var ErrDown = errors.New("it has been down for several seconds")

// ForwardedClientState is the state of a client's connection that its commands depend on.
type ForwardedClientState struct {
	Shard uint64        `json:"shard"` // the shard that the connection is meant for
	User  []byte        `json:"user"`
	Name  string        `json:"name"`
	DB    uint32        `json:"db"`
	Proto resp.Protocol `json:"proto"`
	Stale bool          `json:"stale"`

	Group          slot.GroupIdentity `json:"group,omitzero"`   // the group that is expected to be that shard
	AcceptsReports bool               `json:"reports,omitzero"` // the forwarding node understands WaitStatus
	Ticket         uint64             `json:"ticket,omitzero"`  // WaitStatus.Ticket of the next command, if that has waited elsewhere
	Renames        []byte             `json:"renames,omitzero"` // the command.Renames of the forwarding node

	AcceptsCloseNotice bool `json:"closing,omitzero"` // the forwarding node understands CloseNotice

	SearchStatistics *search.Statistics `json:"statistics,omitzero"` // for the second round of a ranked search

	// UnconfirmedHash is that of the client's password, while the forwarding node cannot rule out
	// that it is revoked.
	UnconfirmedHash string `json:"unconfirmed,omitzero"`

	SeesOneServer   bool     `json:"one-server,omitzero"` // see Cluster.IsOneServer
	RenamedCommands []string `json:"renamed,omitzero"`    // that the client calls by other names than it gets here

	NoTouch  bool           `json:"no-touch,omitzero"`
	Address  string         `json:"address,omitzero"`
	Tracking *TrackingState `json:"tracking,omitzero"`
}

// TrackingState is the part of CLIENT TRACKING that other shards need.
type TrackingState struct {
	Broadcast bool     `json:"bcast,omitzero"`
	NoLoop    bool     `json:"noloop,omitzero"`
	Prefixes  [][]byte `json:"prefixes,omitzero"`
}

// EncodeCaller returns the state of a client for one shard.
func (c *Cluster) EncodeCaller(t *slot.Table, id uint64, caller ForwardedClientState) []byte {
	caller.Shard, caller.Group, caller.AcceptsReports, caller.AcceptsCloseNotice = id, c.expectedIdentity(t, id), true, true
	return slot.Encode(&caller)
}

// Unreachable returns the reply to a command that no member of its shard has accepted.
func Unreachable(id uint64, err error) resp.Value {
	return resp.Error("CLUSTERDOWN shard " + members.FormatID(id) + " does not answer; the command was not applied: " +
		words.OneLine(err.Error()))
}

// ForwardingRefusal returns why a node with this table forwards nothing, or resp.None.
func ForwardingRefusal(t *slot.Table) resp.Value {
	switch {
	case t == nil:
		return movingReply
	case t.Suspended:
		return suspendedReply
	}
	return resp.None
}

// KnowsSequences reports whether all members of a shard keep the order of a router.Round that is a
// sequence.
func (c *Cluster) KnowsSequences(t *slot.Table, id uint64) bool {
	version := c.machine.Semantics()
	if id != t.Self {
		c.withPeer(id, func(p *peerShard) { version = p.lastStatus.Semantics })
	}
	return version >= uint64(keyspace.SemanticsOfPreconditions)
}

// ServesWithout reports whether another shard has a leader that is not the member at an address. It
// asks the other members, and blocks.
func (c *Cluster) ServesWithout(id uint64, address string) bool {
	t, others := c.machine.Slots(), slices.DeleteFunc(c.LinkAddresses(id), func(a string) bool { return a == address })
	if t == nil {
		return false
	}
	results := make(chan bool, len(others))
	for _, other := range others {
		c.Go(func() {
			a, err := c.callMember(t, id, other, "HELLO")
			results <- err == nil && a.Hello.HasLeader && len(a.Hello.Nodes) > 0 && a.Hello.Nodes[0].address() == other
		})
	}
	for range others {
		select {
		case isLeader := <-results:
			if isLeader {
				return true
			}
		case <-c.ctx.Done():
		}
	}
	return false
}

// FailsFast reports whether the commands for another shard fail at once, instead of waiting for it
// for write-timeout. Stale reads need no leader.
func (c *Cluster) FailsFast(id uint64, isStale bool) bool {
	return c.isDown(id) && (!isStale || c.isSilent(id)) && c.o.Conf.String("cross-shard") == "split"
}

// Refresh asks another shard for its slots and members, unless a request is in flight.
func (c *Cluster) Refresh(id uint64) {
	isDue := false
	c.withPeer(id, func(p *peerShard) { isDue, p.refreshInFlight = !p.refreshInFlight, true })
	if isDue {
		c.Go(func() {
			if _, err := c.fetchHello(id, false); err != nil {
				c.sleep(retryEvery)
			}
			c.withPeer(id, func(p *peerShard) { p.refreshInFlight = false })
		})
	}
}

// LinkAddresses returns those of another shard's members, the leader first.
func (c *Cluster) LinkAddresses(id uint64) []string {
	if t := c.machine.Slots(); t != nil {
		return c.addresses(t, id)
	}
	return nil
}

// DialLink connects to a member, and makes the connection a shared link. Stop closes it too.
func (c *Cluster) DialLink(address string) (conn net.Conn, closeConn func(), err error) {
	return c.dialFor(address, "LINK", "{}")
}

func (c *Cluster) dialFor(address, verb, request string) (conn net.Conn, closeConn func(), err error) {
	l, err := c.dial(c.ctx, address, c.o.ShardsPassword())
	if err != nil {
		return nil, nil, err
	}
	if _, err = l.Do(helloTimeout, "RAFT", "SHARD-CALL", verb, request); err == nil {
		err = l.netConn.SetDeadline(time.Time{}) // pings take over
	}
	if err != nil {
		l.close()
		return nil, nil, err
	}
	return l.netConn, l.close, nil
}
