// Package lua runs scripts in Lua 5.1, as Redis has it. It knows nothing of Redis and could be used without the rest of the project.
//
// It promises two things that other engines do not: the same script takes the same steps and gives the same result on every machine, and no script
// can take more steps or memory than it may.
//
// A program makes a State once, adds libraries, and runs many scripts in it:
//
//	state := lua.NewState()
//	state.AddBase() // print and the like are left out
//	state.Globals().SetText("answer", lua.Int(42))
//	state.Freeze() // scripts cannot change what is there
//
//	chunk, err := lua.Compile("@user_script", "return answer + ...") // *SyntaxError; may be run by many states at the same time
//	f := state.Load(chunk)
//	results, err := state.Run(f, lua.DefaultLimits, lua.Int(1)) // *Error or *LimitError
//	// results are [43], until the next run
//
// A function of a library reads its arguments from the Call, charges for its loops, and returns:
//
//	// repeat is string.rep.
//	func repeat(c *lua.Call) {
//		s, n := c.Text(1), max(c.Int(2), 0) // or "bad argument #1 to 'rep' (string expected, got nil)"
//		if n > 0 && len(s) > math.MaxInt32/n {
//			c.Errorf("resulting string too large") // "user_script:1: resulting string too large"
//		}
//		c.Grow(n * len(s)) // before the memory is there; a script that may not have it ends here
//		c.Return(c.NewString(strings.Repeat(s, n)))
//	}
//
//	lib := state.NewTable(0, 0)
//	state.Register(lib, lua.Entry{"rep", repeat}, lua.Entry{"len", length})
//	state.Globals().SetText("string", lib.Value())
//
// What libraries need besides:
//
//   - c.Charge(n) takes n steps of 5 ns, c.Grow(n) n bytes. NewString, NewTable and Table.Set charge for what they make; Charge for loops over positions,
//     elements and bytes. A passed limit ends the script by a panic that pcall does not catch, so hold nothing that needs a defer.
//   - c.Work and c.Take do the same, but only with Limits.Strict. c.ToNumber and c.ToText charge for converting.
//   - c.Invoke(f, args...) calls back. Errors of f pass through.
//   - c.Index, c.SetIndex, c.Less and c.ToString honour metamethods; Table.Get, Table.Set and RawEqual do not. Before Table.Set, ask Table.ReadOnly.
//   - A library with settings puts them back by State.OnRun, since a run leaves nothing behind.
//   - No clock, no goroutine, no range over a map, no package sort: internal/lint holds that.
package lua
