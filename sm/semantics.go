package sm

import (
	"encoding/binary"
	"fmt"
	"strconv"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// Members of a cluster may run different versions of this program, and all must apply an entry in the same way. So the state has a semantics version.
// It rises by the log when all members know the next one. Until then new commands are refused, and changed ones do what they did before. An entry names the
// version that it was made for, and a member that does not know it stops.
//
// A request is applied at the state's version at its place in the log. The entry's version does not matter, since an entry may be proposed before
// a rise and applied behind it. The program's does not either, since a newer one may apply the entry again. Handlers ask their Tx or View:
// keyspace/semantics.go says how a change is made.
//
// A state begins at semanticsLeast. A node that forms a cluster raises that to the newest version before it serves its first client, so
// commands need no rules for the versions below keyspace.SemanticsFirst.

// SemanticsCommand is the internal command that raises the version: " SEMANTICS n". It answers the version behind it.
const SemanticsCommand = " SEMANTICS"

// The m row is semanticsFormat and the version, a varint. A state of version semanticsLeast has none.
const (
	semanticsName   = "semantics"
	semanticsFormat = 1

	semanticsLeast = 1
)

// Semantics is the version that the log has come to: commands of a later one must not be proposed yet. Any goroutine may call it.
func (m *Machine) Semantics() uint64 { return max(m.semantics.Load(), semanticsLeast) }

// NewestSemantics is the version that this program is of.
const NewestSemantics = uint64(keyspace.SemanticsNewest)

// KnownSemantics is the newest that this program knows.
func (m *Machine) KnownSemantics() uint64 {
	if m.o.Semantics != 0 {
		return m.o.Semantics
	}
	return NewestSemantics
}

// machineCommandNeeds has the version that introduced each of machineCommands; 0 is the first.
var machineCommandNeeds = map[string]keyspace.Semantics{
	ClockCommand:     0,
	AlarmCommand:     0,
	MemberCommand:    0,
	SemanticsCommand: 0,
	FollowCommand:    keyspace.SemanticsOfFollowing,
	SlotsCommand:     keyspace.SemanticsOfShards,
	SweepCommand:     keyspace.SemanticsOfShards,
	RelayedCommand:   keyspace.SemanticsOfShards,
	TakeCommand:      keyspace.SemanticsOfCopies,
}

// InForce reports whether every member can apply a command. A member stops at a command that it does not know, so no other command may
// be proposed, not even one that apply would refuse. Any goroutine may call it.
func (m *Machine) InForce(args [][]byte) bool { return uint64(needs(m.o.Table, args)) <= m.Semantics() }

// needs returns the version that introduced a command.
func needs(table *command.Table, args [][]byte) keyspace.Semantics {
	spec := table.Lookup(args[0])
	if spec == nil {
		return machineCommandNeeds[string(args[0])]
	}
	if len(args) > 1 {
		if sub := spec.Lookup(args[1]); sub != nil {
			return max(spec.Needs, sub.Needs)
		}
	}
	return spec.Needs
}

// raise is SemanticsCommand. A version that is not known here stops the node: it was raised though this node is a member.
func (x *execution) raise() (resp.Value, error) {
	if len(x.args) != 2 {
		return command.WrongArity(SemanticsCommand), nil
	}
	version, err := strconv.ParseUint(string(x.args[1]), 10, 64)
	if err != nil || version < semanticsLeast {
		return resp.Error("ERR invalid semantics version"), nil
	}
	if version > x.m.KnownSemantics() {
		return resp.None, unknownSemantics(version, x.m.KnownSemantics())
	}
	if version > x.m.Semantics() {
		x.m.batch.SetMeta(semanticsName, binary.AppendUvarint([]byte{semanticsFormat}, version))
		x.m.semantics.Store(version)
		x.space.PutInForce(keyspace.Semantics(version))
	}
	return resp.Int(int64(x.m.Semantics())), nil
}

func unknownSemantics(version, known uint64) error {
	return fmt.Errorf("sm: semantics version %d, where %d is known: %w", version, known, ErrNewer)
}

// decodeSemantics reads the row.
func (m *Machine) decodeSemantics(row []byte) (uint64, error) {
	if row == nil {
		return semanticsLeast, nil
	}
	d := decoder{b: row}
	if format := d.byte(); format != semanticsFormat {
		return 0, fmt.Errorf("sm: a semantics version of format %d, where %d is known: %w", format, semanticsFormat, ErrNewer)
	}
	version := d.uvarint()
	switch {
	case d.bad || d.left() > 0 || version < semanticsLeast:
		return 0, fmt.Errorf("sm: damaged row of the semantics version: % x", row)
	case version > m.KnownSemantics():
		return 0, unknownSemantics(version, m.KnownSemantics())
	}
	return version, nil
}
