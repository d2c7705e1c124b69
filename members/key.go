package members

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/replica/groupkey"
	"github.com/redoubt-db/redoubt/resp"
)

// The Raft port admits only those who prove the group's key. The founder makes it, and a node that
// lacks it gets it with the reply to RAFT ADD (join_requests.go). That needs a leader, and a voter
// whose disk is older than the key may be needed to elect one. So a member without a leader answers
// RAFT HELLO key instead. Both need the permission to run RAFT ADD. The members' password is not
// enough, since it goes to guessed addresses.
//
// A group from an earlier release gets its key when all members run 0.13.0:
//
//  1. A leader without a key makes one. It is only offered, so the Raft port works as before.
//  2. Each answer to RAFT HELLO carries the offered key, sealed for the member that asks. A member
//     stores the highest key that it has seen.
//  3. When all members report the leader's key, the leader requires it.
//  4. The others follow when a connection proves that key, or an answer shows it as required.
//
// Two leaders may both make a key. But only a member without one does, it stores the key before it
// offers it, and never goes back to a lower one. So once all members have reported the same key,
// there is no higher one. Each step is stored before another member can see it, so any member may
// crash at any time.
//
// Why not through the log? A member that catches up by a snapshot would need the key in the state,
// and so every backup would have it.

// keyWord, followed by the ID of a member, makes RAFT HELLO return the key for that member.
const keyWord = "key"

// KeyStatus is what an answer to RAFT HELLO says about the key. It has no secret in clear.
type KeyStatus struct {
	State       groupkey.State
	Fingerprint string
	Recipient   string // the public key for which the group's key may be sealed
	SealedOffer string // the offered key, if the requester has another one or none
}

// keyExchange gets this node the group's key, and passes it on.
type keyExchange struct {
	g            *Group
	recipient    groupkey.Recipient
	requestError atomic.Pointer[string] // why the group did not give the key to this member
}

// status returns this node's KeyStatus for a member. The offer is sealed for the process that
// answers at that member's address, so it is of no use to a caller who only claims that ID.
func (k *keyExchange) status(requester uint64, isMember bool) KeyStatus {
	key := k.g.replica.Key()
	s := KeyStatus{State: key.State, Fingerprint: key.Fingerprint()}
	if key.State == groupkey.Required {
		return s
	}
	s.Recipient = k.recipient.PublicKey()
	if other, _ := k.g.LastStatus(requester); isMember && key.State == groupkey.Offered && other.Key.Fingerprint != s.Fingerprint {
		s.SealedOffer, _ = key.Seal(other.Key.Recipient) // it fails until that member has answered
	}
	return s
}

// onAnswer is called with each answer of a node of this group.
func (k *keyExchange) onAnswer(h *HelloReply) {
	g := k.g
	if h.State != stateMember || g.replica.Key().State == groupkey.Required {
		return
	}
	if h.Key.State == groupkey.Required {
		g.replica.RequireKey(h.Key.Fingerprint)
		return
	}
	offer, _ := k.recipient.Open(h.Key.SealedOffer) // there may be none, or one for an earlier process
	k.change(func(own groupkey.Key) groupkey.Key {
		switch {
		case offer.State == groupkey.Offered && offer.Outranks(own):
			return offer
		case own.State == groupkey.Awaited && h.Key.State != groupkey.Awaited: // it joins a group that requires no key yet
			return groupkey.Key{}
		}
		return own
	})
}

// advance does the leader's steps. It is called after each round.
func (k *keyExchange) advance() {
	g := k.g
	if !g.replica.Key().AdmitsStrangers() || !g.IsLeader() || !g.IsLogReplayed() ||
		g.machine.Semantics() < uint64(keyspace.SemanticsOfGroupKey) {
		return
	}
	k.change(func(own groupkey.Key) groupkey.Key {
		if own.State == groupkey.None {
			return groupkey.New(groupkey.Offered)
		}
		return own
	})
	fingerprint := g.replica.Key().Fingerprint()
	for _, m := range g.AllMembers() {
		if h, _ := g.RecentStatus(m.NodeID); m.NodeID != g.replica.ID() && h.Key.Fingerprint != fingerprint {
			return
		}
	}
	g.replica.RequireKey(fingerprint)
}

func (k *keyExchange) change(to func(own groupkey.Key) groupkey.Key) {
	if err := k.g.replica.ChangeKey(to); k.g.loggedErrors.isNew("key", err) {
		k.g.Log.Warn("The group's key was not stored; retrying", "err", err)
	}
}

// isMissing reports whether this node has to ask the node of an answer for the key.
func (k *keyExchange) isMissing(h *HelloReply) bool {
	return h.Key.State == groupkey.Required && k.g.replica.Key().State != groupkey.Required
}

// adopt stores the key in a reply to RAFT ADD.
func (k *keyExchange) adopt(sealed string) error {
	key, err := k.recipient.Open(sealed)
	if err != nil {
		return err
	}
	return k.g.replica.ChangeKey(func(groupkey.Key) groupkey.Key { return key })
}

// requestWithoutLeader gets the key from the member that has given an answer, and has no leader.
func (k *keyExchange) requestWithoutLeader(address string, h *HelloReply) {
	g := k.g
	c, err := g.dialToJoin(dialTarget{address: address}, h.NodeID)
	var reply client.Reply
	if err == nil {
		defer c.Close()
		reply, err = c.Do(dialMax, "RAFT", "HELLO", keyWord, FormatID(g.replica.ID()))
	}
	if isPermanent(err) {
		k.requestError.Store(new(err.Error()))
	}
	if err == nil {
		_ = k.adopt(reply.Text) // the next round tries again
	}
}

// IsKeyRequest reports whether the arguments after RAFT HELLO ask for the group's key.
func IsKeyRequest(args [][]byte) bool { return len(args) == 2 && string(args[0]) == keyWord }

// AnswerKeyRequest answers such arguments. No leader can confirm that the caller's login is still
// valid. So the key is sealed for the process that answers at the member's address, like an offer.
func (g *Group) AnswerKeyRequest(args [][]byte) resp.Value {
	node, _ := strconv.ParseUint(string(args[1]), 16, 64)
	membership := g.replica.Membership()
	_, isMember := membership.Role(node)
	status, isRecent := g.RecentStatus(node)
	if !isMember || !isRecent || g.replica.Leader().Known {
		return resp.Error("LOADING this member has a leader, or has not heard from that member")
	}
	sealed, err := g.SealKey(status.Key.Recipient)
	if err != nil {
		return resp.Error("LOADING " + err.Error())
	}
	return resp.BulkString(sealed)
}

// isRolledBack reports whether the leader of this member's group lacks the key that this member
// requires. All members had stored that key, so the voters' disks were rolled back since.
func (k *keyExchange) isRolledBack(h *HelloReply) bool {
	g := k.g
	if !g.Running() || h.GroupID != g.replica.Cluster() || h.LeaderID != h.NodeID {
		return false
	}
	own := g.replica.Key()
	return own.State == groupkey.Required && h.Key.Fingerprint != own.Fingerprint()
}

// SealKey returns the group's key in a form that only the owner of a public key can open.
func (g *Group) SealKey(publicKey string) (string, error) {
	key := g.replica.Key()
	if key.State != groupkey.Required {
		return "", errors.New("this member has no key of its group yet")
	}
	return key.Seal(publicKey)
}

// KeyProblem says why the other members refuse this one at their Raft ports, or returns "".
func (g *Group) KeyProblem() string {
	if !g.Running() {
		return ""
	}
	own := g.replica.Key()
	if own.State != groupkey.Required {
		if reason := *cmp.Or(g.keys.requestError.Load(), new("")); reason != "" {
			return "this member lacks the group's key, and could not get it: set join-user and join-password (by default " +
				"masteruser and masterauth) to a user that may run RAFT ADD; the last reply was: " + oneLine(reason)
		}
		return ""
	}
	same, different := 0, 0
	for _, m := range g.Members() {
		switch h, isRecent := g.RecentStatus(m.NodeID); {
		case !isRecent || h.Key.State != groupkey.Required:
		case h.Key.Fingerprint == own.Fingerprint():
			same++
		default:
			different++
		}
	}
	if different <= same {
		return ""
	}
	return fmt.Sprintf("this member has the key %s, and the other members have another one: stop it, and run redoubt repair",
		own.Fingerprint())
}

// KeyWarning names the members that keep the group from getting a key, or returns "".
func (g *Group) KeyWarning() string {
	if !g.replica.Key().AdmitsStrangers() {
		return ""
	}
	var awaited []string
	for _, m := range g.polledMembers() {
		if h, _ := g.LastStatus(m.NodeID); h.Key.Recipient == "" && h.Key.State != groupkey.Required || g.IsLost(m.NodeID) {
			awaited = append(awaited, m.ClientAddress)
		}
	}
	if len(awaited) == 0 {
		return ""
	}
	return "The Raft port admits anybody until the group has a key. That waits for these members to answer with release 0.13.0 or " +
		"later, or to be removed: " + strings.Join(awaited, " ")
}
