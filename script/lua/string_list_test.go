package lua

import (
	"fmt"
	"strings"
	"testing"
)

// TestStringListCostsTheSame: a table from a StringList looks like one to which its strings were
// appended, takes as many steps and bytes, and retains nothing from the previous run.
func TestStringListCostsTheSame(t *testing.T) {
	const text = `
local list = ...
local seen = {tostring(list), #list}
for k, v in pairs(list) do seen[#seen + 1] = k .. '=' .. tostring(v) end
for i = 1, 3 do list[#list + 1] = 'more' .. i end
list.other, list[1] = 1, nil
setmetatable(list, {__index = function(_, k) return k end})
for k, v in pairs(list) do seen[#seen + 1] = tostring(k) .. '=' .. tostring(v) end
return table.concat(seen, ' ', 1, #seen) .. #list`
	var texts StringList
	run := func(make func(s *State) Value, limits Limits) string {
		s := NewState()
		s.AddBase()
		s.AddTable()
		chunk, err := Compile("@x", text)
		if err != nil {
			t.Fatal(err)
		}
		main := s.NewFunction(func(c *Call) { c.Return(c.Invoke(s.Load(chunk), make(s))...) })
		results, err := s.Run(main, limits)
		steps, bytes := s.Used()
		if err != nil {
			return fmt.Sprint(err, steps, bytes)
		}
		got, _ := results[0].Text()
		return fmt.Sprint(got, steps, bytes)
	}
	for n := range 3 * StringListMax {
		for _, long := range []int{0, 1, textBytesMax/10 + 1} {
			for _, limits := range []Limits{DefaultLimits, {StepsMax: 200, BytesMax: 1 << 20}, {StepsMax: 1e6, BytesMax: 300}} {
				list := make([][]byte, n)
				for i := range list {
					list[i] = []byte(strings.Repeat("x", i%3*long) + fmt.Sprint(i))
				}
				want := run(func(s *State) Value { return s.listByAppending(list, false) }, limits)
				if got := run(func(s *State) Value { return texts.Fill(s, list) }, limits); got != want {
					t.Fatalf("%d strings, %d bytes longer, %v:\n%s, want\n%s", n, long, limits, got, want)
				}
				for i := n % 2; i < n; i += 3 {
					list[i] = nil
				}
				want = run(func(s *State) Value { return s.listByAppending(list, true) }, limits)
				if got := run(func(s *State) Value { return texts.FillWithNulls(s, list) }, limits); got != want {
					t.Fatalf("%d strings with gaps, %d bytes longer, %v:\n%s, want\n%s", n, long, limits, got, want)
				}
			}
		}
	}
}

// TestNewList checks the same for a list whose size is known.
func TestNewList(t *testing.T) {
	for n := range 40 {
		var used [2][2]int64
		var seen [2]string
		for way := range used {
			s := NewState()
			s.AddBase()
			main := s.NewFunction(func(c *Call) {
				var list *Table
				if way == 0 {
					list = c.NewTable(0, 0)
				} else {
					list = c.NewList(n)
				}
				for i := range n {
					list.SetInt(i+1, Int(i))
				}
				list.Append(True)
				c.Return(String(fmt.Sprint(len(list.arrayPart), len(list.hashNodes), list.objectID)))
			})
			results, err := s.Run(main, DefaultLimits)
			if err != nil {
				t.Fatal(err)
			}
			used[way][0], used[way][1] = s.Used()
			seen[way], _ = results[0].Text()
		}
		if used[0] != used[1] || seen[0] != seen[1] {
			t.Errorf("%d elements: %v %s, want %v %s", n, used[1], seen[1], used[0], seen[0])
		}
	}
}
