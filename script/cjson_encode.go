package script

import (
	"math"

	"github.com/redoubt-db/redoubt/script/lua"
)

func (s *jsonSettings) encode(c *lua.Call) {
	if c.Len() != 1 {
		c.ArgError(1, "expected 1 argument")
	}
	c.ChargeStrict(workOfTable)
	w := jsonWriter{StringBuilder: c.NewBuffer(), settings: s, luaStackSlots: 1}
	w.value(c.Arg(1), 0)
	c.Return(w.Value())
}

type jsonWriter struct {
	lua.StringBuilder
	settings      *jsonSettings
	luaStackSlots int // number of values that Redis has on Lua's stack: the argument, and for each level a value and the key of an object
}

const numberLenMax = 32 // bytes of a number with 14 digits

func (w *jsonWriter) value(v lua.Value, depth int) {
	w.Charge(stepsPerElement)
	switch v.Kind() {
	case lua.KindString:
		s, _ := v.Text()
		w.text(s)
	case lua.KindNumber:
		f, _ := v.Number()
		w.number(f)
	case lua.KindBoolean:
		if v.Truth() {
			w.Add("true")
		} else {
			w.Add("false")
		}
	case lua.KindTable:
		depth++
		if depth > w.settings.encodeDepthMax || w.luaStackSlots+3 > luaStackMax {
			w.Errorf("Cannot serialise, excessive nesting (%d)", depth)
		}
		w.ChargeStrict(workOfTable)
		if n := w.arrayLen(v.Table()); n > 0 {
			w.array(v.Table(), n, depth)
		} else {
			w.object(v.Table(), depth)
		}
	case lua.KindNil:
		w.Add("null")
	default:
		if v != jsonNull {
			w.refuse(v, "type not supported")
		}
		w.Add("null")
	}
}

func (w *jsonWriter) refuse(v lua.Value, why string) {
	w.Errorf("Cannot serialise %s: %s", v.Kind(), why)
}

func (w *jsonWriter) number(f float64) {
	if f != f || math.IsInf(f, 0) {
		switch w.settings.encodeInvalidNumbers {
		case invalidRefused:
			w.refuse(lua.Number(f), "must not be NaN or Inf")
		case invalidNull:
			w.Add("null")
			return
		}
		if f != f {
			w.Add("nan")
			return
		}
	}
	if f != math.Trunc(f) {
		w.Charge(stepsPerNumber)
	}
	w.ChargeStrict(lua.FormatSteps(f))
	w.Reserve(numberLenMax)
	w.Bytes = lua.FormatFloat(w.Bytes, f, w.settings.numberDigits)
}

func (w *jsonWriter) text(s string) {
	w.Charge(len(s) / bytesPerStep)
	w.AddByte('"')
	done := 0
	for i := range len(s) {
		if escaped := jsonEscapes[s[i]]; escaped != "" {
			w.ChargeStrict(workOfEscape)
			w.Add(s[done:i])
			w.Add(escaped)
			done = i + 1
		}
	}
	w.Add(s[done:])
	w.AddByte('"')
}

// jsonEscapes has jsonEscape of each byte.
var jsonEscapes = func() (all [256]string) {
	for c := range all {
		all[c] = jsonEscape(byte(c))
	}
	return all
}()

// jsonEscape returns the escape sequence of a byte, or "" if it needs none.
func jsonEscape(c byte) string {
	if c > '\\' && c != 0x7f || c >= ' ' && c != '"' && c != '/' && c != '\\' && c != 0x7f {
		return ""
	}
	switch c {
	case '"':
		return `\"`
	case '\\':
		return `\\`
	case '/':
		return `\/`
	case '\b':
		return `\b`
	case '\t':
		return `\t`
	case '\n':
		return `\n`
	case '\f':
		return `\f`
	case '\r':
		return `\r`
	}
	const digits = "0123456789abcdef"
	return string([]byte{'\\', 'u', '0', '0', digits[c>>4], digits[c&15]})
}

// arrayLen returns the largest key if the table is an array: if all keys are positive integers.
// Otherwise it returns a number below 1. A key above 2^31-1 becomes the lowest 32-bit integer, as
// in C.
func (w *jsonWriter) arrayLen(t *lua.Table) int {
	largest, elements := 0, 0
	for key, _, _ := t.Next(lua.Nil); !key.IsNil(); key, _, _ = t.Next(key) {
		w.Charge(1)
		f, ok := key.Number()
		if !ok || f < 1 || f != math.Floor(f) {
			return -1
		}
		if f > float64(largest) {
			if largest = int(min(f, 1<<31)); largest == 1<<31 {
				largest = math.MinInt32
			}
		}
		elements++
	}
	s := w.settings
	if s.sparseRatioMax > 0 && largest > elements*s.sparseRatioMax && largest > s.sparseSafeIndex {
		if !s.sparseArrayToObject {
			w.refuse(t.Value(), "excessively sparse array")
		}
		return -1
	}
	return largest
}

func (w *jsonWriter) array(t *lua.Table, n, depth int) {
	w.luaStackSlots++
	w.AddByte('[')
	for i := 1; i <= n; i++ {
		if i > 1 {
			w.AddByte(',')
		}
		w.value(t.GetInt(i), depth)
	}
	w.AddByte(']')
	w.luaStackSlots--
}

func (w *jsonWriter) object(t *lua.Table, depth int) {
	w.luaStackSlots += 2
	w.AddByte('{')
	first := true
	for key, v, _ := t.Next(lua.Nil); !key.IsNil(); key, v, _ = t.Next(key) {
		if !first {
			w.AddByte(',')
		}
		first = false
		switch key.Kind() {
		case lua.KindNumber:
			f, _ := key.Number()
			w.AddByte('"')
			w.number(f)
			w.AddByte('"')
		case lua.KindString:
			s, _ := key.Text()
			w.text(s)
		default:
			w.refuse(key, "table key must be a number or string")
		}
		w.AddByte(':')
		w.value(v, depth)
	}
	w.AddByte('}')
	w.luaStackSlots -= 2
}
