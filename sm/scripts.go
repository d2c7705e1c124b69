package sm

import "github.com/redoubt-db/redoubt/command"

// ShowScripts has a witness see the calls of scripts for which a client of this node waits. Call it before Open.
func (m *Machine) ShowScripts(to command.Witness) { m.scripting.Seen = to }

// Functions returns the number of functions in all libraries. It needs RLock.
func (m *Machine) Functions() int {
	view := m.View(0, 0, false)
	n, _ := m.scripting.CountFunctions(&view) // every library has compiled before
	return n
}

// QuietScript reports whether the script or function of a call of EVAL, EVALSHA or FCALL is declared to write nothing, and whether the state has it already.
// Any goroutine may call it.
func (m *Machine) QuietScript(spec *command.Spec, argv [][]byte) (quiet, stored bool) {
	if !m.scripting.MayBeQuiet(spec, argv) {
		return false, false
	}
	defer m.RUnlock()
	if !m.RLock() {
		return false, false
	}
	view := m.View(0, 0, false)
	return m.scripting.Quiet(spec, argv, &view)
}

// Scripting returns what runs the scripts of this node.
func (m *Machine) Scripting() *command.Scripting { return m.scripting }
