package lua_test

import (
	"fmt"

	"github.com/redoubt-db/redoubt/script/lua"
)

// This program adds a function and a value, and runs a script that uses both.
func Example() {
	state := lua.NewState()
	state.AddBase()
	state.Globals().SetText("answer", lua.Int(42))
	state.Register(state.Globals(), lua.NamedFunction{Name: "double", Func: func(c *lua.Call) {
		c.Return(lua.Number(2 * c.Number(1)))
	}})
	state.Freeze()

	chunk, err := lua.Compile("@sums", "local n = ...\nreturn double(answer) + n, pcall(double, {})")
	if err != nil {
		fmt.Println(err)
		return
	}
	results, err := state.Run(state.Load(chunk), lua.DefaultLimits, lua.Int(1))
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, v := range results {
		text, _ := lua.ToText(v)
		fmt.Printf("%v %q\n", v.Kind(), text)
	}
	// Output:
	// number "85"
	// boolean ""
	// string "bad argument #1 to '?' (number expected, got table)"
}
