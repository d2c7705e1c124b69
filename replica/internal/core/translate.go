package core

import (
	"encoding/binary"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// This file converts between the types of package raftmsg and those of the library.

// transferContext marks the vote request of a candidate that the leader has asked to take over.
const transferContext = "CampaignTransfer"

// messageTypes pairs the types that have a counterpart, the frequent ones first.
var messageTypes = [...]struct {
	wire raftmsg.Type
	raft pb.MessageType
}{
	{raftmsg.Append, pb.MsgApp}, {raftmsg.AppendResp, pb.MsgAppResp}, {raftmsg.Propose, pb.MsgProp},
	{raftmsg.Heartbeat, pb.MsgHeartbeat}, {raftmsg.HeartbeatResp, pb.MsgHeartbeatResp},
	{raftmsg.ReadIndex, pb.MsgReadIndex}, {raftmsg.ReadIndexResp, pb.MsgReadIndexResp},
	{raftmsg.PreVote, pb.MsgPreVote}, {raftmsg.PreVoteResp, pb.MsgPreVoteResp},
	{raftmsg.Vote, pb.MsgVote}, {raftmsg.VoteResp, pb.MsgVoteResp},
	{raftmsg.Transfer, pb.MsgTransferLeader}, {raftmsg.TimeoutNow, pb.MsgTimeoutNow},
	{raftmsg.StaleTerm, pb.MsgAppResp},
}

// Every number of the library's types is a pointer. These types hold them in the same allocation.
type (
	allocatedMessage struct {
		pb.Message
		kind                                     pb.MessageType
		to, from, term, logTerm, index, commitAt uint64
	}
	allocatedEntry struct {
		pb.Entry
		term, index uint64
	}
)

// toRaft returns nil for a message of a type that the library does not get.
func toRaft(m *raftmsg.Message) *pb.Message {
	a := &allocatedMessage{to: m.To, from: m.From, term: m.Term, logTerm: m.LogTerm, index: m.Index, commitAt: m.Commit}
	out := &a.Message
	for _, pair := range messageTypes {
		if pair.wire == m.Type {
			a.kind, out.Type = pair.raft, &a.kind
			break
		}
	}
	if out.Type == nil {
		return nil
	}
	out.To = &a.to
	out.From = &a.from
	out.Term = &a.term
	out.LogTerm = &a.logTerm
	out.Index = &a.index
	out.Commit = &a.commitAt
	if m.Reject {
		out.Reject = new(true)
	}
	switch m.Type {
	case raftmsg.Append:
		out.Entries = toRaftEntries(m.Entries)
	case raftmsg.AppendResp:
		if m.Reject {
			out.RejectHint = new(m.Hint)
		}
	case raftmsg.StaleTerm:
		a.index, out.Reject = 0, nil
	case raftmsg.Vote:
		if m.Hint == m.From {
			out.Context = []byte(transferContext)
		}
	case raftmsg.Heartbeat, raftmsg.HeartbeatResp:
		if m.Hint != 0 || m.HintHigh != 0 {
			out.Context = readContext(m.Hint, m.HintHigh)
		}
	case raftmsg.ReadIndexResp:
		out.Entries = []*pb.Entry{{Data: readContext(m.Hint, m.HintHigh)}}
	// A follower forwards the next three, which must not have a term.
	case raftmsg.ReadIndex:
		a.term, out.Entries = 0, []*pb.Entry{{Data: readContext(m.Hint, m.HintHigh)}}
	case raftmsg.Propose:
		a.term, out.Entries = 0, toRaftEntries(m.Entries)
	case raftmsg.Transfer:
		a.term, a.from = 0, m.Hint
	}
	return out
}

// fromRaft converts a message that this member sends.
func fromRaft(in *pb.Message, self uint64) raftmsg.Message {
	m := raftmsg.Message{
		To: in.GetTo(), From: self, Term: in.GetTerm(), LogTerm: in.GetLogTerm(), Index: in.GetIndex(), Commit: in.GetCommit(),
		Reject: in.GetReject(),
	}
	for _, pair := range messageTypes {
		if pair.raft == in.GetType() {
			m.Type = pair.wire
			break
		}
	}
	switch m.Type {
	case raftmsg.Append, raftmsg.Propose:
		m.Entries = fromRaftEntries(in.Entries)
	case raftmsg.AppendResp:
		m.Hint = in.GetRejectHint()
		if in.Index == nil {
			m.Type = raftmsg.StaleTerm
		}
	case raftmsg.Vote:
		if string(in.Context) == transferContext {
			m.Hint = self
		}
	case raftmsg.Heartbeat, raftmsg.HeartbeatResp:
		m.Hint, m.HintHigh = splitReadContext(in.Context)
	case raftmsg.ReadIndex, raftmsg.ReadIndexResp:
		m.From = in.GetFrom() // the answer to a forwarded request goes to its origin
		m.Hint, m.HintHigh = splitReadContext(in.Entries[0].Data)
	case raftmsg.Transfer:
		m.Hint, m.Term = in.GetFrom(), 0
	}
	return m
}

func readContext(hint, hintHigh uint64) []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(make([]byte, 0, 16), hint), hintHigh)
}

// splitReadContext is the inverse of readContext. The library's own contexts have only 8 bytes.
func splitReadContext(context []byte) (hint, hintHigh uint64) {
	var b [16]byte
	copy(b[:], context)
	return binary.LittleEndian.Uint64(b[:]), binary.LittleEndian.Uint64(b[8:])
}

// toRaftEntries converts valid entries. The library has to recognize a change, so its data becomes
// the context of a ConfChange.
func toRaftEntries(entries []raftmsg.Entry) []*pb.Entry {
	if len(entries) == 0 {
		return nil
	}
	out := make([]*pb.Entry, len(entries))
	for i := range entries {
		e := &entries[i]
		a := &allocatedEntry{term: e.Term, index: e.Index}
		a.Term = &a.term
		a.Index = &a.index
		a.Data = e.Data
		if e.Type() == raftmsg.EntryChange {
			change := toRaftChange(changeOf(e))
			change.Context = e.Data
			data, err := proto.Marshal(change)
			if err != nil {
				panic(fmt.Sprintf("core: encode the change of entry %d: %v", e.Index, err))
			}
			a.Type, a.Data = pb.EntryConfChange.Enum(), data
		}
		out[i] = &a.Entry
	}
	return out
}

func fromRaftEntries(entries []*pb.Entry) []raftmsg.Entry {
	if len(entries) == 0 {
		return nil
	}
	out := make([]raftmsg.Entry, len(entries))
	for i, e := range entries {
		out[i] = fromRaftEntry(e)
	}
	return out
}

func fromRaftEntry(in *pb.Entry) raftmsg.Entry {
	e := raftmsg.Entry{Term: in.GetTerm(), Index: in.GetIndex(), Data: in.Data}
	if in.GetType() == pb.EntryConfChange {
		var change pb.ConfChange
		if err := proto.Unmarshal(in.Data, &change); err != nil {
			panic(fmt.Sprintf("core: decode the change of entry %d: %v", e.Index, err))
		}
		e.Data = change.Context
	}
	return e
}

// changeOf returns the change in a valid entry of that type.
func changeOf(e *raftmsg.Entry) raftmsg.Change {
	change, err := raftmsg.DecodeChange(e.Body())
	if err != nil {
		panic(fmt.Sprintf("core: entry %d is not a valid change", e.Index))
	}
	return change
}

func toRaftChange(c raftmsg.Change) *pb.ConfChange {
	kind := pb.ConfChangeAddNode
	switch c.Kind {
	case raftmsg.Remove:
		kind = pb.ConfChangeRemoveNode
	case raftmsg.AddLearner:
		kind = pb.ConfChangeAddLearnerNode
	}
	return &pb.ConfChange{Type: &kind, NodeId: &c.Node}
}
