package script

import (
	"math"
	"strconv"

	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/script/lua"
)

const (
	stepsPerReplyValue = 4  // for each value of a script's reply
	bytesPerReplyValue = 48 // for each value in a list of a reply, and its encoding
	workPerReplyValue  = 30
	replyDepthMax      = 7995 // levels of a script's reply, as in Redis
)

func itoa(n int) string { return strconv.Itoa(n) }

// resultToReply converts a script's results into its reply. A value is charged for each occurrence,
// because the encoding repeats it.
func (e *Engine) resultToReply(c *lua.Call, results []lua.Value) resp.Value {
	if len(results) == 0 {
		return resp.Null()
	}
	c.PinAll()
	return e.toReply(c, results[0], 0)
}

// replyText charges for a string in a reply.
func replyText(c *lua.Call, s string) string {
	if c.Strict() {
		c.Charge(len(s) / bytesOfCommandsStep)
		c.Grow(len(s))
	}
	return s
}

// replyLine is replyText for a status or an error.
func replyLine(c *lua.Call, s string) string {
	c.ChargeStrict(workOfLine + len(s)/bytesPerStep)
	return oneLine(replyText(c, s))
}

// toReply converts what a script returned into a reply.
func (e *Engine) toReply(c *lua.Call, v lua.Value, depth int) resp.Value {
	c.Charge(stepsPerReplyValue)
	if depth > 0 && c.Strict() {
		c.Charge(workPerReplyValue)
		c.Grow(bytesPerReplyValue)
	}
	switch v.Kind() {
	case lua.KindBoolean:
		switch {
		case e.proto == resp.RESP3:
			return resp.Bool(v.Truth())
		case v.Truth():
			return resp.Int(1)
		}
	case lua.KindNumber:
		f, _ := v.Number()
		return resp.Int(toInt(f))
	case lua.KindString:
		s, _ := v.Text()
		return resp.BulkString(replyText(c, s))
	case lua.KindTable:
		if depth == replyDepthMax {
			return resp.Error("ERR reached lua stack limit")
		}
		return e.tableToReply(c, v.Table(), depth+1)
	}
	return resp.Null()
}

// toInt converts a number like a C cast on x86-64.
func toInt(f float64) int64 {
	if f >= -1<<63 && f < 1<<63 {
		return int64(f)
	}
	return math.MinInt64
}

// tableToReply converts a table. A table that stands for a reply has one field with a special name,
// such as err or ok.
func (e *Engine) tableToReply(c *lua.Call, t *lua.Table, depth int) resp.Value {
	c.ChargeStrict(workOfTable)
	if s, ok := t.GetText("err").Text(); ok {
		return resp.Error(replyLine(c, s))
	}
	if s, ok := t.GetText("ok").Text(); ok {
		return resp.Simple(replyLine(c, s))
	}
	if f, ok := t.GetText("double").Number(); ok {
		if e.currentRun.ShortReply {
			return resp.ShortDouble(f)
		}
		return resp.DoubleText(appendNumber(nil, f))
	}
	if m := t.GetText("map").Table(); m != nil {
		return resp.Map(e.pairsToReply(c, m, depth, true)...)
	}
	if m := t.GetText("set").Table(); m != nil {
		return resp.Set(e.pairsToReply(c, m, depth, false)...)
	}
	if s, ok := t.GetText("big_number").Text(); ok {
		return resp.BigNumber(replyLine(c, s))
	}
	if m := t.GetText("verbatim_string").Table(); m != nil {
		s, is := m.GetText("string").Text()
		if _, formatted := m.GetText("format").Text(); is && formatted {
			return resp.Verbatim(replyText(c, s))
		}
	}
	var list []resp.Value
	for i := 1; ; i++ {
		v := t.GetInt(i)
		if v.IsNil() {
			return resp.Array(list...)
		}
		list = append(list, e.toReply(c, v, depth))
	}
}

func (e *Engine) pairsToReply(c *lua.Call, t *lua.Table, depth int, values bool) (list []resp.Value) {
	for key, v, _ := t.Next(lua.Nil); !key.IsNil(); key, v, _ = t.Next(key) {
		list = append(list, e.toReply(c, key, depth))
		if values {
			list = append(list, e.toReply(c, v, depth))
		}
	}
	return list
}

// costOfReplyMax is an upper bound for the steps and the memory that a value costs per byte of its
// encoded reply.
const costOfReplyMax = 64

// fromReply converts the reply to the last command into a value for the script.
func (e *Engine) fromReply(c *lua.Call) lua.Value {
	if e.replyListsUsed < len(e.replyLists) && e.readTexts() {
		e.replyListsUsed++
		return e.replyLists[e.replyListsUsed-1].FillWithNulls(c.State, e.replyListElements)
	}
	cost := len(e.replyBuf) * costOfReplyMax
	v, _ := replyDecoder{c, e.proto == resp.RESP2 && c.HasHeadroom(cost, cost)}.value(e.replyBuf)
	return v
}

// shortReplyMax is the length of the longest reply for which the engine reuses its own memory.
const shortReplyMax = 1 << 10

// readTexts reads the reply into e.replyListElements if it is a short list of strings, such as that
// of HMGET or TIME. A missing string becomes nil.
func (e *Engine) readTexts() bool {
	if e.proto != resp.RESP2 || e.replyBuf[0] != '*' || len(e.replyBuf) > shortReplyMax {
		return false
	}
	line, rest := head(e.replyBuf)
	e.replyListElements = e.replyListElements[:0]
	for range length(line) {
		if rest[0] != '$' || len(e.replyListElements) == lua.StringListMax {
			return false
		}
		line, rest = head(rest)
		if n := length(line); n < 0 {
			e.replyListElements = append(e.replyListElements, nil)
		} else {
			e.replyListElements, rest = append(e.replyListElements, rest[:n]), rest[n+2:]
		}
	}
	return len(e.replyListElements) > 0
}

// head returns the first line of an encoded reply without its type, and what follows the line.
func head(b []byte) (line, rest []byte) {
	end := 1
	for b[end] != '\r' {
		end++
	}
	return b[1:end], b[end+2:]
}

// replyDecoder converts encoded replies into values.
type replyDecoder struct {
	*lua.Call
	mayPreallocate bool // lists may be allocated at their final size: they contain no nil, and no limit is near
}

// A long list is encoded, parsed again, and scanned by the garbage collector while it grows.
const (
	freeElements  = 16
	workOfElement = 80
)

// chargeList charges for a list of n elements.
func (d replyDecoder) chargeList(n int) {
	if n <= freeElements {
		return
	}
	d.ChargeStrict((n - freeElements) * workOfElement)
}

// value returns the first value in b, and what follows it.
func (d replyDecoder) value(b []byte) (lua.Value, []byte) {
	line, rest := head(b)
	switch b[0] {
	case ':':
		n, _ := strconv.ParseInt(string(line), 10, 64)
		return lua.Number(float64(n)), rest
	case '+':
		return field(d.Call, "ok", d.NewCopy(line)), rest
	case '-':
		v := field(d.Call, "err", d.NewCopy(line))
		v.Table().SetText("ignore_error_stats_update", lua.True)
		return v, rest
	case '$':
		n := length(line)
		if n < 0 {
			return lua.False, rest
		}
		return d.NewCopy(rest[:n]), rest[n+2:]
	case '=':
		n := length(line)
		text := d.NewTable(0, 0)
		text.SetText("format", d.NewCopy(rest[:3]))
		text.SetText("string", d.NewCopy(rest[4:n]))
		return field(d.Call, "verbatim_string", text.Value()), rest[n+2:]
	case '_':
		return lua.Nil, rest
	case '#':
		return lua.Bool(line[0] == 't'), rest
	case ',':
		f, _ := strconv.ParseFloat(string(line), 64)
		d.ChargeStrict(lua.ScanSteps(string(line), f))
		return field(d.Call, "double", lua.Number(f)), rest
	case '(':
		return field(d.Call, "big_number", d.NewCopy(line)), rest
	case '*', '>':
		n := length(line)
		if n < 0 {
			return lua.False, rest
		}
		d.chargeList(n)
		var t *lua.Table
		if d.mayPreallocate {
			t = d.NewList(n)
		} else {
			t = d.NewTable(0, 0)
		}
		for i := range n {
			var v lua.Value
			v, rest = d.value(rest)
			t.SetInt(i+1, v)
		}
		return t.Value(), rest
	case '%', '~':
		return d.pairs(b[0], length(line), rest)
	}
	panic("script: a reply that begins with " + string(b[:1]))
}

func (d replyDecoder) pairs(kind byte, n int, rest []byte) (lua.Value, []byte) {
	d.chargeList(n)
	t, name := d.NewTable(0, 0), "map"
	if kind == '~' {
		name = "set"
	}
	for range n {
		var key lua.Value
		v := lua.True
		key, rest = d.value(rest)
		if kind == '%' {
			v, rest = d.value(rest)
		}
		t.Set(key, v)
	}
	return field(d.Call, name, t.Value()), rest
}

func field(c *lua.Call, name string, v lua.Value) lua.Value {
	t := c.NewTable(0, 0)
	t.SetText(name, v)
	return t.Value()
}

func length(line []byte) int {
	n, _ := strconv.Atoi(string(line))
	return n
}

// appendArgument formats a number for a command.
func (e *Engine) appendArgument(dst []byte, f float64) []byte {
	switch {
	case !e.currentRun.ShortArguments || math.IsNaN(f):
		return appendNumber(dst, f)
	case f == 0:
		return append(dst, '0') // also for -0
	}
	return resp.FormatShortDouble(dst, f)
}

// appendNumber formats a number as C's %.17g does.
func appendNumber(dst []byte, f float64) []byte {
	switch {
	case math.IsNaN(f) || math.IsInf(f, 0):
		return append(dst, lua.FormatNumber(f)...)
	case f == math.Trunc(f) && math.Abs(f) < 1<<53 && (f != 0 || !math.Signbit(f)):
		return strconv.AppendInt(dst, int64(f), 10)
	}
	return strconv.AppendFloat(dst, f, 'g', 17, 64)
}
