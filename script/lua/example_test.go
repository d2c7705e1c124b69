package lua_test

import (
	"fmt"
	"math"
	"strings"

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

func ExampleState_Register() {
	repeat := func(c *lua.Call) {
		s, n := c.Text(1), max(c.Int(2), 0) // these raise "bad argument"
		if n > 0 && len(s) > math.MaxInt32/n {
			c.Errorf("resulting string too large")
		}
		c.Grow(n * len(s)) // before allocating; a script that exceeds its limit is aborted here
		c.Return(c.NewString(strings.Repeat(s, n)))
	}
	state := lua.NewState()
	library := state.NewTable(0, 0)
	state.Register(library, lua.NamedFunction{Name: "rep", Func: repeat})
	state.Globals().SetText("string", library.Value())
	state.Freeze()

	chunk, err := lua.Compile("@user_script", "return string.rep('ab', ...) .. '!'")
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, n := range []int{3, 1 << 30} {
		if results, err := state.Run(state.Load(chunk), lua.DefaultLimits, lua.Int(n)); err != nil {
			fmt.Println(err)
		} else if text, ok := lua.ToText(results[0]); ok {
			fmt.Println(text)
		}
	}
	// Output:
	// ababab!
	// user_script:1: resulting string too large
}
