package sm

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
)

// An entry names the client of its requests, so that users can see which client changed a key. The name stands in front of a client's first request, and not again
// until another client follows:
//
//	client "deploy-bot", SET a 1, SET b 2, client "web", SET c 3
//
// The state keeps it for each revision, with the node and the second: see keyspace.Origin. Entries of before keyspace.SemanticsOfOrigins have no names.

// These names stand for changes that no client asked for. They have a space, which names of clients and users do not have.
const (
	originExpiry   = "server: expiry"
	originEviction = "server: eviction"
	originFollows  = "server: following "

	// OriginImport is for the data that a new server finds in its directory.
	OriginImport = "server: import"
)

// AppendClient appends the name of the client whose requests follow. The state has to be at keyspace.SemanticsOfOrigins.
func AppendClient(dst []byte, name string) []byte {
	dst = binary.AppendUvarint(append(dst, requestClient), uint64(len(name)))
	return append(dst, name...)
}

// Credit appends a client's name to the body of l's batch, if the last name there is another one.
func (l *Local) Credit(body []byte, client string) []byte {
	if l.client == client {
		return body
	}
	l.client = client
	return AppendClient(body, client)
}

// Credited says that the body of l's batch has a client's name already.
func (l *Local) Credited(client string) { l.client = client }

// kind reads the kind of the next request, and the name in front of it; nil if there is none.
func (d *decoder) kind() (kind byte, client []byte) {
	for kind = d.byte(); kind == requestClient; kind = d.byte() {
		client = d.bytes()
	}
	return kind, client
}

// nameOf is what people call a node: its name, or else its address for clients.
func (m *Machine) nameOf(node uint64) string {
	list := m.Members()
	at, known := slices.BinarySearchFunc(list, node, func(m Member, node uint64) int { return cmp.Compare(m.Node, node) })
	if !known {
		return ""
	}
	return cmp.Or(list[at].Name, list[at].Client)
}

// origin returns the name for the changes of the present request.
func (x *execution) origin() []byte {
	switch {
	case x.kind == requestFollowed:
		x.own = append(append(x.own[:0], originFollows...), x.m.follow.Source...)
	case x.kind == requestCommand && x.args[0][0] == ' ':
		switch string(x.args[0]) {
		case command.ExpireKeys, command.ExpireFields, command.RevokeDue:
			x.own = append(x.own[:0], originExpiry...)
		case command.EvictKeys:
			x.own = append(x.own[:0], originEviction...)
		case SlotsCommand, SweepCommand:
			x.own = append(x.own[:0], keyspace.OriginMove...)
		case FollowCommand:
			x.own = append(append(x.own[:0], originFollows...), x.m.follow.Source...)
		default: // a script of a client
			return x.client
		}
	default:
		return x.client
	}
	return x.own
}
