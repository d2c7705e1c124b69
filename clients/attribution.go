package clients

import (
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
)

// clientName returns the name that is recorded with the changes of a session: the client's own
// name, else the name of its user if that is not the default user, else the client's host. Any
// goroutine may call it.
func (s *Session) clientName() string {
	if name := s.info.Name.Load(); name != nil && *name != "" {
		return keyspace.ClientName(*name)
	}
	if user := s.info.User.Load(); user != nil && *user != acl.Default {
		return keyspace.ClientName(*user)
	}
	return s.info.RemoteHost
}

// hostOf returns an address without its port, as the name of a client.
func hostOf(address string) string {
	host, _, _ := strings.CutLast(address, ":")
	return keyspace.ClientName(strings.Trim(host, "[]"))
}

// attribute stages what precedes each request of a session.
func (l *loop) attribute(s *Session, p *sm.Precondition) {
	l.nameClient(s)
	l.stagedWrites.encodedRequests = p.Append(l.stagedWrites.encodedRequests)
}

// nameClient adds the client's name to the stage, for the request that is staged next, unless the
// previous request came from a client with the same name. The name for the first request of a stage
// is left to attributeFirst, because it depends on the batch that the stage goes to.
func (l *loop) nameClient(s *Session) {
	if !l.svc.writer.LogsClientNames() {
		return
	}
	st, name := &l.stagedWrites, s.clientName()
	if name == st.lastClientName {
		return
	}
	if st.lastClientName != "" {
		st.encodedRequests = sm.AppendClient(st.encodedRequests, name)
	}
	st.lastClientName, st.clientRanges = name, append(st.clientRanges, clientOpRange{len(st.ops), name})
}

// clientOpRange names the client that sent the staged ops from firstOpIndex on.
type clientOpRange struct {
	firstOpIndex int
	clientName   string
}

// clientOf returns the name of the client that sent a staged op, or "".
func (st *stagedWrites) clientOf(op int) string {
	for _, n := range slices.Backward(st.clientRanges) {
		if n.firstOpIndex <= op {
			return n.clientName
		}
	}
	return ""
}

// attributeFirst appends a client's name to a batch, for the first request among the staged ops
// [from, to), and returns the batch's body.
func (st *stagedWrites) attributeFirst(batch *replica.Batch[*sm.LocalBatch], from, to int) []byte {
	for i := from; i < to; i++ {
		if st.ops[i].Kind == sm.OpRequest {
			body := batch.LocalState.SwitchClient(batch.EncodedRequests, st.clientOf(i))
			batch.LocalState.SetClient(st.clientOf(to - 1))
			return body
		}
	}
	return batch.EncodedRequests
}
