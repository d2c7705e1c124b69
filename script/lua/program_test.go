package lua_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// writer writes a random program. The program ends, since loops are counted, and functions call
// only those declared before them. It has no number 0, since in Lua 5.1 the constants 0 and -0 of a
// function are the same.
type writer struct {
	*rand.Rand
	strings.Builder
	locals    []string
	functions []string
	names     int
}

func randomProgram(r *rand.Rand) string {
	w := &writer{Rand: r, locals: []string{"a", "b", "t", "m"}}
	w.WriteString(`local a, b = 3, "x"
local t = {1, 2, {4, 5, n = 1}, n = 7, s = "str"}
local m = setmetatable({v = 2}, {
__index = function(t, k) return k end,
__newindex = function(t, k, v) rawset(t, k, v) a = k end,
__add = function(x, y) return 40 end, __concat = function(x, y) return "cat" end,
__eq = function(x, y) return true end, __lt = function(x, y) return true end, __len = function() return 9 end,
__unm = function(x) return 50 end, __call = function(self, x, ...) return x, 8, ... end,
__tostring = function() return "M" end})
`)
	// Tables and functions are not used as keys: their order differs even between two runs of
	// redis-server.
	w.WriteString("local function text(v) return type(v) == 'string' and v or type(v) end\n")
	w.WriteString("local function key(v) if type(v) == 'number' or type(v) == 'string' then return v end return 1 end\nlocal log = ''\n")
	for range 2 + w.IntN(4) { // a function that fails does not end the program
		locals, functions := w.locals, w.functions
		w.WriteString("log = log .. text(select(2, pcall(function(...)\n")
		w.block(2)
		w.WriteString("return " + w.expression(2) + " end, 5, 'z'))) .. ';'\n")
		w.locals, w.functions = locals, functions
	}
	w.WriteString("return log, t, a, b, " + w.list(2))
	return w.String()
}

func (w *writer) pick(all ...string) string { return all[w.IntN(len(all))] }

func (w *writer) name() string {
	w.names++
	return "v" + strconv.Itoa(w.names)
}

func (w *writer) list(depth int) string {
	all := []string{w.expression(depth)}
	for w.IntN(3) == 0 {
		all = append(all, w.expression(depth))
	}
	return strings.Join(all, ", ")
}

func (w *writer) expression(depth int) string {
	if depth == 0 || w.IntN(4) == 0 {
		return w.pick(w.pick(w.locals...), w.pick(w.locals...), "nil", "true", "false", "1", "2.5", "-7", "1e3", `""`, `"10"`, `"abc"`,
			"'0x10'", "{}", "t.n", "t[3]", "...")
	}
	a := func() string { return w.expression(depth - 1) }
	switch w.IntN(16) {
	case 0, 1, 2:
		return fmt.Sprintf("%s %s %s", w.operand(depth), w.pick("+", "-", "*", "/", "%"), w.operand(depth))
	case 3, 4:
		return fmt.Sprintf("%s %s %s", w.operand(depth), w.pick("==", "~=", "<", ">", "<=", ">="), w.operand(depth))
	case 5:
		return fmt.Sprintf("%s .. %s", w.operand(depth), w.operand(depth))
	case 6:
		return fmt.Sprintf("%s .. %s .. %s", w.operand(depth), w.operand(depth), w.operand(depth))
	case 7, 8:
		left, operator, right := w.operand(depth), w.pick("and", "or"), w.operand(depth)
		if strings.Contains(left, " and ") || strings.Contains(left, " or ") {
			right = "(" + right + " or nil)" // or Redis would name it in errors: see docs/corner-cases.md
		}
		return left + " " + operator + " " + right
	case 9:
		return w.pick("not ", "-", "#") + w.operand(depth)
	case 10:
		return fmt.Sprintf("{%s, n = %s}", w.list(depth-1), a())
	case 11:
		return fmt.Sprintf("t[%s]", a())
	case 12:
		return fmt.Sprintf("%s.%s", w.pick(w.locals...), w.pick("n", "s", "v", "zz"))
	case 13:
		return w.call(depth)
	case 14:
		return fmt.Sprintf("%s(%s)", w.pick("tonumber", "type", "select", "rawequal", "rawget", "unpack", "next", "ipairs"),
			w.list(depth-1))
	}
	return fmt.Sprintf("(%s)", a())
}

func (w *writer) operand(depth int) string {
	s := w.expression(depth - 1)
	if strings.ContainsAny(s, " ") {
		return "(" + s + ")"
	}
	if s[0] == '-' {
		return " " + s
	}
	return s
}

func (w *writer) call(depth int) string {
	f := "m"
	if len(w.functions) > 0 {
		f = w.pick(w.functions...)
	}
	return fmt.Sprintf("%s(%s)", f, w.list(depth-1))
}

func (w *writer) block(depth int) {
	locals, functions := len(w.locals), len(w.functions)
	for range 1 + w.IntN(5) {
		w.statement(depth)
	}
	w.locals, w.functions = w.locals[:locals:locals], w.functions[:functions:functions]
}

func (w *writer) statement(depth int) {
	if depth == 0 {
		fmt.Fprintf(w, "%s = %s\n", w.pick(w.locals...), w.expression(2))
		return
	}
	switch w.IntN(15) {
	case 0:
		fmt.Fprintf(w, "if %s then\n", w.expression(2))
		w.block(depth - 1)
		if w.IntN(2) == 0 {
			fmt.Fprintf(w, "elseif %s then\n", w.expression(2))
			w.block(depth - 1)
		}
		if w.IntN(2) == 0 {
			w.WriteString("else\n")
			w.block(depth - 1)
		}
		w.WriteString("end\n")
	case 1:
		v := w.name()
		fmt.Fprintf(w, "for %s = %d, %d, %s do\n", v, w.IntN(5), w.IntN(9), w.pick("1", "2", "-1", "0.5"))
		w.loop(depth, v)
	case 2:
		k, v := w.name(), w.name()
		fmt.Fprintf(w, "for %s, %s in %s(%s) do\n", k, v, w.pick("pairs", "ipairs"), w.pick("t", "t", "{5, 6, x = 7}", "m"))
		w.loop(depth, k, v)
	case 3:
		v := w.name()
		fmt.Fprintf(w, "local %s = 0\nwhile %s < 4 do %s = %s + 1\n", v, v, v, v)
		w.loop(depth)
	case 4:
		v := w.name()
		fmt.Fprintf(w, "local %s = 0\nrepeat local u = %s %s = %s + 1\n", v, v, v, v)
		w.block(depth - 1)
		w.WriteString("until u >= 3\n")
	case 5, 6:
		f, x := w.name(), w.name()
		fmt.Fprintf(w, "local function %s(%s, ...)\n", f, x)
		locals, functions := w.locals, w.functions
		w.locals = append(w.locals[:len(w.locals):len(w.locals)], x)
		w.block(depth - 1)
		fmt.Fprintf(w, "return %s end\n", w.list(2))
		w.locals, w.functions = locals, append(functions[:len(functions):len(functions)], f)
	case 7:
		a, b := w.name(), w.name()
		fmt.Fprintf(w, "local %s, %s = %s\n", a, b, w.list(2))
		w.locals = append(w.locals, a, b)
	case 8:
		fmt.Fprintf(w, "%s, %s = %s, %s\n", w.target(), w.target(), w.expression(2), w.expression(2))
	case 9:
		fmt.Fprintf(w, "%s = %s\n", w.target(), w.expression(3))
	case 10:
		fmt.Fprintf(w, "a, b = pcall(function(...) return %s end, 4, nil)\n", w.list(2))
	case 11:
		fmt.Fprintf(w, "b = select(2, pcall(error, %s, %d))\n", w.pick("'no'", "nil", "t.n"), w.IntN(4))
	case 12:
		w.WriteString("do\n")
		w.block(depth - 1)
		w.WriteString("end\n")
	case 13:
		fmt.Fprintf(w, "b = select(2, pcall(%s, %s))\n", w.pick("setmetatable", "rawset", "next", "unpack", "m"), w.list(2))
	default:
		w.WriteString(w.call(2) + "\n")
	}
}

func (w *writer) target() string {
	return w.pick(w.pick(w.locals...), "t[key(a)]", "t.x", "m.y", "t[1]", "t[key(b)]")
}

func (w *writer) loop(depth int, locals ...string) {
	before := w.locals
	w.locals = append(w.locals[:len(w.locals):len(w.locals)], locals...)
	w.block(depth - 1)
	if w.IntN(3) == 0 {
		fmt.Fprintf(w, "if %s then break end\n", w.expression(1))
	}
	w.locals = before
	w.WriteString("end\n")
}

var (
	tokens = regexp.MustCompile(`[a-zA-Z_]\w*|[0-9.]+|'[^']*'|"[^"]*"|\s+|[=~<>]=|.`)
	spares = []string{"end", "do", "then", "if", "local", "function", "return", "break", "=", "(", ")", "{", "}", ",", ";", "..", "...",
		"x", "1", "'", "[[",
		"]]", "--", "--[[", "[", "]", "[=", "for", "in", "not", "#", "==", "0x", "3x", "1e", "'\\999'", "\n", "@", "$", "\x01", "until",
		"repeat", "nil", "\\", ":", "."}
)

// randomSyntax breaks a correct program in one or two places, and keeps it from running.
func randomSyntax(r *rand.Rand) string {
	all := tokens.FindAllString(randomProgram(r), -1)
	all = all[len(all)/4:]
	all = all[:min(len(all), 50+r.IntN(400))]
	for range 1 + r.IntN(2) {
		i := r.IntN(len(all))
		switch r.IntN(3) {
		case 0:
			all = slices.Delete(all, i, i+1)
		case 1:
			all[i] = spares[r.IntN(len(spares))]
		case 2:
			all = slices.Insert(all, i, spares[r.IntN(len(spares))])
		}
	}
	return "do return 'it compiles' end " + strings.Join(all, "")
}
