package lua

import "fmt"

// metamethod is a metamethod.
type metamethod uint8

const (
	eventIndex metamethod = iota
	eventNewIndex
	eventEq
	eventLen
	eventCall
	eventLt
	eventLe
	eventConcat
	eventUnm
	eventAdd
	eventSub
	eventMul
	eventDiv
	eventMod
	eventPow
	eventToString
	eventMetatable
	events
)

// eventNames are the keys in metatables.
var eventNames = func() (names [events]*stringObject) {
	for i, name := range [events]string{"index", "newindex", "eq", "len", "call", "lt", "le", "concat", "unm", "add", "sub", "mul", "div",
		"mod", "pow", "tostring", "metatable"} {
		names[i] = String("__" + name).str()
	}
	return names
}()

const (
	cachedEvents = eventCall + 1 // events whose absence a metatable caches in Table.absentMetamethods
	metaDepthMax = 100           // how many tables __index and __newindex may lead through
)

// event returns a metamethod of a metatable, which may be nil.
func (t *Table) event(e metamethod) Value {
	if t == nil || t.absentMetamethods&(1<<e) != 0 && e < cachedEvents {
		return Nil
	}
	v := t.getString(eventNames[e])
	if v.IsNil() && e < cachedEvents {
		t.absentMetamethods |= 1 << e
	}
	return v
}

// metatable returns the metatable of any value.
func (s *State) metatable(v Value) *Table {
	switch v.Kind() {
	case KindTable:
		return v.table().metatable
	case KindString:
		return s.stringMetatable
	}
	return nil
}

// Index is v[key], with metamethods.
func (s *State) Index(v, key Value) Value {
	for i := range metaDepthMax {
		s.chargeHop(i)
		var handler Value
		if v.isTable() {
			t := v.table()
			if found := t.Get(key); !found.IsNil() || t.metatable == nil {
				return found
			}
			if handler = t.metatable.event(eventIndex); handler.IsNil() {
				return Nil
			}
		} else if handler = s.metatable(v).event(eventIndex); handler.IsNil() {
			s.fail("attempt to index a " + v.Kind().String() + " value")
		}
		if handler.isClosure() {
			return s.invoke1(handler, v, key)
		}
		v = handler
	}
	s.fail("loop in gettable")
	return Nil
}

// SetIndex is v[key] = value, with metamethods. It raises an error for read-only tables.
func (s *State) SetIndex(v, key, value Value) {
	for i := range metaDepthMax {
		s.chargeHop(i)
		var handler Value
		if v.isTable() {
			t := v.table()
			if t.readOnly {
				s.fail(readOnlyText)
			}
			s.checkKey(key)
			slot := t.slot(key) // as in Lua, the key exists from now on, whatever the metamethod does
			if !slot.IsNil() || t.metatable == nil {
				*slot = value
				return
			}
			if handler = t.metatable.event(eventNewIndex); handler.IsNil() {
				*slot = value
				return
			}
		} else if handler = s.metatable(v).event(eventNewIndex); handler.IsNil() {
			s.fail("attempt to index a " + v.Kind().String() + " value")
		}
		if handler.isClosure() {
			s.invoke(handler, v, key, value)
			return
		}
		v = handler
	}
	s.fail("loop in settable")
}

const readOnlyText = "Attempt to modify a readonly table"

// checkKey raises an error for a key that no table can have.
func (s *State) checkKey(key Value) {
	if key.IsNil() {
		s.fail("table index is nil")
	}
	if key.isNumber() && key.float() != key.float() {
		s.fail("table index is NaN")
	}
}

// ToString returns the result of tostring, with __tostring.
func (s *State) ToString(v Value) Value {
	if f := s.metatable(v).event(eventToString); !f.IsNil() {
		return s.invoke1(f, v)
	}
	switch v.Kind() {
	case KindString:
		return v
	case KindNumber:
		s.ChargeStrict(FormatSteps(v.float()))
		return s.NewString(FormatNumber(v.float()))
	case KindNil:
		return s.NewString("nil")
	case KindBoolean:
		return s.NewString(fmt.Sprint(v.bits != 0))
	}
	s.ChargeStrict(3 * workOfFloat)
	return s.NewString(s.address(v))
}

// address returns a fake address for a table, function, thread or userdata. Redis shows the real
// address, which would differ between replicas.
func (s *State) address(v Value) string {
	const base, size = 0x7f0000000000, 64
	var serial uint32
	switch v.Kind() {
	case KindTable:
		serial = v.table().objectID
	case KindFunction:
		serial = v.fn().objectID
	case KindThread:
		serial = v.thread().objectID
	case KindUserdata:
		if v.bits == 0 {
			return "userdata: (nil)"
		}
		return fmt.Sprintf("userdata: %#x", v.bits)
	}
	return fmt.Sprintf("%s: %#x", v.Kind(), base+uint64(serial)*size)
}
