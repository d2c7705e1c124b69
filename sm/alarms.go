package sm

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// AlarmCommand is the internal command that raises an alarm of a node, " ALARM name node 1", or
// disarms it, with 0.
const AlarmCommand = " ALARM"

// The meta row of alarms is alarmsFormat, the number of alarms, and for each the node and the
// length-prefixed name. Numbers are varints.
const (
	alarmsName   = "alarms"
	alarmsFormat = 1

	alarmsMax    = 1000
	alarmNameMax = 64
	alarmSizeMin = 2
)

// Alarm is a problem of one node that all members act on until it is disarmed.
type Alarm struct {
	Name   string
	NodeID uint64
}

func (a Alarm) compare(b Alarm) int {
	return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.NodeID, b.NodeID))
}

// Alarms returns the alarms that are raised, in the order of name and node. Any goroutine may call
// it, and must not change the slice.
func (m *Machine) Alarms() []Alarm {
	if list := m.alarms.Load(); list != nil {
		return *list
	}
	return nil
}

// setAlarms replaces the Machine's alarms, and calls Options.OnAlarmsChanged.
func (m *Machine) setAlarms(list []Alarm) {
	m.alarms.Store(&list)
	if m.o.OnAlarmsChanged != nil {
		m.o.OnAlarmsChanged(list)
	}
}

// alarm executes AlarmCommand. The reply is 1 if it has changed something, and otherwise 0.
func (e *batchExecutor) alarm() resp.Value {
	args := e.args[1:]
	if len(args) != 3 {
		return command.WrongArity(AlarmCommand)
	}
	node, err := strconv.ParseUint(string(args[1]), 10, 64)
	if err != nil || node == 0 {
		return resp.Error("ERR invalid node id")
	}
	a := Alarm{string(args[0]), node}
	list := slices.Clone(e.machine.Alarms())
	at, raised := slices.BinarySearchFunc(list, a, Alarm.compare)
	switch on := string(args[2]) == "1"; {
	case on == raised:
		return resp.Int(0)
	case !on:
		list = slices.Delete(list, at, at+1)
	case a.Name == "" || len(a.Name) > alarmNameMax || len(list) == alarmsMax:
		return resp.Error("ERR the alarm cannot be kept")
	default:
		list = slices.Insert(list, at, a)
	}
	e.machine.batch.SetMeta(alarmsName, appendAlarms(nil, list))
	e.machine.setAlarms(list)
	return resp.Int(1)
}

func appendAlarms(dst []byte, list []Alarm) []byte {
	dst = binary.AppendUvarint(append(dst, alarmsFormat), uint64(len(list)))
	for _, a := range list {
		dst = binary.AppendUvarint(dst, a.NodeID)
		dst = append(binary.AppendUvarint(dst, uint64(len(a.Name))), a.Name...)
	}
	return dst
}

// decodeAlarms is the reverse of appendAlarms. A store without alarms has no row.
func decodeAlarms(row []byte) ([]Alarm, error) {
	if row == nil {
		return nil, nil
	}
	d := decoder{b: row}
	if format := d.byte(); format != alarmsFormat {
		return nil, fmt.Errorf("sm: alarms of format %d, where %d is known: %w", format, alarmsFormat, ErrNewer)
	}
	var list []Alarm
	for n := d.count(alarmSizeMin); n > 0; n-- {
		node := d.uvarint()
		list = append(list, Alarm{string(d.bytes()), node})
	}
	if d.malformed || d.remaining() > 0 {
		return nil, fmt.Errorf("sm: damaged row of alarms: % x", row)
	}
	return list, nil
}
