package sm

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
)

// An entry names the client of its requests, so that users can see which client changed a key. The
// name precedes a client's first request, and applies until the next name:
//
//	client "deploy-bot", SET a 1, SET b 2, client "web", SET c 3
//
// The state records it for each revision, with the node and the time in seconds: see
// keyspace.Origin. Entries from before keyspace.SemanticsOfOrigins have no names.

// These names stand for changes that no client requested. They contain a space, which names of
// clients and users cannot.
const (
	originExpiry      = "server: expiry"
	originEviction    = "server: eviction"
	originReplication = "server: following "

	// OriginImport is for the data that a new server finds in its directory.
	OriginImport = "server: import"
)

// AppendClient appends the name of the client whose requests follow. The state has to be at
// keyspace.SemanticsOfOrigins.
func AppendClient(dst []byte, name string) []byte {
	dst = binary.AppendUvarint(append(dst, requestClient), uint64(len(name)))
	return append(dst, name...)
}

// SwitchClient appends a client's name to the body of l's batch, unless it is already the last name
// there.
func (l *LocalBatch) SwitchClient(body []byte, client string) []byte {
	if l.currentClientName == client {
		return body
	}
	l.currentClientName = client
	return AppendClient(body, client)
}

// SetClient records that the body of l's batch already has a client's name.
func (l *LocalBatch) SetClient(client string) { l.currentClientName = client }

// kind reads the kind of the next request, and the client name that precedes it; nil if there is
// none.
func (d *decoder) kind() (kind byte, client []byte) {
	return d.head(&decodedPrecondition{})
}

// head also reads the request's precondition, if it has one.
func (d *decoder) head(p *decodedPrecondition) (kind byte, client []byte) {
	for kind = d.byte(); kind == requestClient; kind = d.byte() {
		client = d.bytes()
	}
	if kind != requestPrecondition {
		return kind, client
	}
	d.precondition(p)
	return d.byte(), client
}

// nameOf returns the display name of a node: its name, or else its client address.
func (m *Machine) nameOf(node uint64) string {
	list := m.Members()
	at, known := slices.BinarySearchFunc(list, node, func(m Member, node uint64) int { return cmp.Compare(m.NodeID, node) })
	if !known {
		return ""
	}
	return cmp.Or(list[at].Name, list[at].ClientAddress)
}

// origin returns the name to which the changes of the current request are attributed.
func (e *batchExecutor) origin() []byte {
	switch {
	case e.current.kind == requestFromSource:
		e.originBuf = append(append(e.originBuf[:0], originReplication...), e.machine.replicationSource.Address...)
	case e.current.kind == requestCommand && e.args[0][0] == ' ':
		switch string(e.args[0]) {
		case command.ExpireKeys, command.ExpireFields, command.RevokeDue:
			e.originBuf = append(e.originBuf[:0], originExpiry...)
		case command.EvictKeys:
			e.originBuf = append(e.originBuf[:0], originEviction...)
		case SlotsCommand, SweepCommand:
			e.originBuf = append(e.originBuf[:0], keyspace.OriginMove...)
		case FollowCommand:
			e.originBuf = append(append(e.originBuf[:0], originReplication...), e.machine.replicationSource.Address...)
		default: // a script of a client
			return e.clientName
		}
	default:
		return e.clientName
	}
	return e.originBuf
}
