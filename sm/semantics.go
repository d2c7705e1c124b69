package sm

import (
	"encoding/binary"
	"fmt"
	"strconv"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// Members of a group may run different versions of this program, and all must apply an entry in the
// same way. So the state has a semantics version. A log entry raises it once all members know the
// next one. Until then new commands are refused, and changed commands keep their old behavior. An
// entry names the version that it was made for, and a member that does not know that version stops.
//
// A request is applied with the version that the state has at its position in the log. The entry's
// version does not matter, since an entry may be proposed before the version is raised and applied
// afterwards. The program's version does not matter either, since a newer program may apply the
// entry again. Handlers ask their Tx or View: keyspace/semantics.go explains how to make a change.
//
// A state begins at semanticsMin. A node that forms a group raises that to the newest version
// before it serves its first client, so commands need no rules for the versions below
// keyspace.SemanticsFirst.

// SemanticsCommand is the internal command that raises the version: " SEMANTICS n". The reply is
// the resulting version.
const SemanticsCommand = " SEMANTICS"

// The meta row is semanticsFormat and the version, a varint. A state of version semanticsMin has no
// row.
const (
	semanticsName   = "semantics"
	semanticsFormat = 1

	semanticsMin = 1
)

// Semantics returns the version that the log has reached: commands of a later version must not be
// proposed yet. Any goroutine may call it.
func (m *Machine) Semantics() uint64 { return max(m.semantics.Load(), semanticsMin) }

// NewestSemantics is the semantics version of this program.
const NewestSemantics = uint64(keyspace.SemanticsNewest)

// KnownSemantics returns the newest version that this Machine knows.
func (m *Machine) KnownSemantics() uint64 {
	if m.o.NewestSemantics != 0 {
		return m.o.NewestSemantics
	}
	return NewestSemantics
}

// machineCommandSemantics has the version that introduced each of machineCommands; 0 is the first.
var machineCommandSemantics = map[string]keyspace.SemanticsVersion{
	ClockCommand:     0,
	AlarmCommand:     0,
	MemberCommand:    0,
	SemanticsCommand: 0,
	FollowCommand:    keyspace.SemanticsOfReplicaGroups,
	SlotsCommand:     keyspace.SemanticsOfShards,
	SweepCommand:     keyspace.SemanticsOfShards,
	RelayedCommand:   keyspace.SemanticsOfShards,
	TakeCommand:      keyspace.SemanticsOfCopies,

	RelayedOnceCommand: keyspace.SemanticsOfOneServer,
}

// InForce reports whether every member can apply a command. A member stops at a command that it
// does not know, so no other command may be proposed, not even one that apply would refuse. Any
// goroutine may call it.
func (m *Machine) InForce(args [][]byte) bool {
	return uint64(requiredSemantics(m.o.CommandTable, args)) <= m.Semantics()
}

// requiredSemantics returns the version that introduced a command.
func requiredSemantics(table *command.Table, args [][]byte) keyspace.SemanticsVersion {
	spec := table.Lookup(args[0])
	if spec == nil {
		return machineCommandSemantics[string(args[0])]
	}
	if len(args) > 1 {
		if sub := spec.Lookup(args[1]); sub != nil {
			return max(spec.SemanticsMin, sub.SemanticsMin)
		}
	}
	return spec.SemanticsMin
}

// raiseSemantics executes SemanticsCommand. An unknown version stops the node: the version was
// raised although this node is a member.
func (e *batchExecutor) raiseSemantics() (resp.Value, error) {
	if len(e.args) != 2 {
		return command.WrongArity(SemanticsCommand), nil
	}
	version, err := strconv.ParseUint(string(e.args[1]), 10, 64)
	if err != nil || version < semanticsMin {
		return resp.Error("ERR invalid semantics version"), nil
	}
	if version > e.machine.KnownSemantics() {
		return resp.None, unknownSemantics(version, e.machine.KnownSemantics())
	}
	if version > e.machine.Semantics() {
		e.machine.batch.SetMeta(semanticsName, binary.AppendUvarint([]byte{semanticsFormat}, version))
		e.machine.semantics.Store(version)
		e.space.SetSemantics(keyspace.SemanticsVersion(version))
	}
	return resp.Int(int64(e.machine.Semantics())), nil
}

func unknownSemantics(version, known uint64) error {
	return fmt.Errorf("sm: semantics version %d, where %d is known: %w", version, known, ErrNewer)
}

// decodeSemantics reads the row.
func (m *Machine) decodeSemantics(row []byte) (uint64, error) {
	if row == nil {
		return semanticsMin, nil
	}
	d := decoder{b: row}
	if format := d.byte(); format != semanticsFormat {
		return 0, fmt.Errorf("sm: a semantics version of format %d, where %d is known: %w", format, semanticsFormat, ErrNewer)
	}
	version := d.uvarint()
	switch {
	case d.malformed || d.remaining() > 0 || version < semanticsMin:
		return 0, fmt.Errorf("sm: damaged row of the semantics version: % x", row)
	case version > m.KnownSemantics():
		return 0, unknownSemantics(version, m.KnownSemantics())
	}
	return version, nil
}
