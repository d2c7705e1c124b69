// Package lua runs scripts in Redis' variant of Lua 5.1. It knows nothing of Redis and could be
// used without the rest of the project.
//
// It makes two guarantees that other engines do not: a script takes the same steps and gives the
// same result on every machine, and no script can exceed its limits on steps and memory.
//
// A program creates a State once, adds libraries, and runs many scripts in it; see the example.
//
// A library function reads its arguments from the Call, charges for its loops, and returns; see the
// example of [State.Register].
//
// Further rules for libraries:
//
//   - c.Charge(n) uses n steps of 5 ns, and c.Grow(n) uses n bytes. NewString, NewTable and
//     Table.Set charge for what they create; call Charge for loops over positions, elements and
//     bytes. An exceeded limit aborts the script with a panic that pcall does not catch, so hold
//     nothing that needs a defer.
//   - c.ChargeStrict and c.GrowStrict do the same, but only with Limits.StrictAccounting.
//     c.ToNumber and c.ToText charge for the conversion.
//   - c.Invoke(f, args...) calls back into the script. Errors of f propagate.
//   - c.Index, c.SetIndex, c.Less and c.ToString honor metamethods; Table.Get, Table.Set and
//     RawEqual do not. Check Table.ReadOnly before Table.Set.
//   - A library with settings resets them with State.OnRun, because a run must not affect the next
//     one.
//   - Use no clock, no goroutine, no range over a map and no package sort. internal/lint enforces
//     this.
package lua
