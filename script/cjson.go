package script

import (
	"fmt"
	"math"

	"github.com/redoubt-db/redoubt/script/lua"
)

// jsonSettings are the settings of one instance of cjson, which scripts can change. The global
// instance is reset before each run. Instances that a script makes end with the script.
type jsonSettings struct {
	sparseArrayToObject  bool // an excessively sparse array becomes an object
	sparseRatioMax       int  // the largest key may be this many times the number of elements; 0 is no limit
	sparseSafeIndex      int  // an array with no key above this one is never sparse
	encodeDepthMax       int
	decodeDepthMax       int
	numberDigits         int // number of digits in numbers
	keepBuffer           bool
	encodeInvalidNumbers int
	decodeInvalidNumbers bool
}

var jsonDefaults = jsonSettings{
	sparseRatioMax: 2, sparseSafeIndex: 10, encodeDepthMax: 1000, decodeDepthMax: 1000, numberDigits: 14, keepBuffer: true,
	decodeInvalidNumbers: true,
}

// How the encoder handles NaN and infinity, which JSON cannot represent.
const (
	invalidRefused = iota
	invalidWritten
	invalidNull
)

// jsonNull stands for null, since a table cannot hold nil.
var jsonNull = lua.Userdata(0)

func addJSON(s *lua.State) {
	settings := jsonDefaults
	s.OnRun(func() { settings = jsonDefaults })
	s.Globals().SetText("cjson", newJSON(s, &settings).Value())
}

func newJSON(s *lua.State, settings *jsonSettings) *lua.Table {
	lib := s.NewTable(0, 0)
	s.Register(lib,
		lua.NamedFunction{Name: "encode", Func: settings.encode},
		lua.NamedFunction{Name: "decode", Func: settings.decode},
		lua.NamedFunction{Name: "encode_sparse_array", Func: settings.setSparse},
		lua.NamedFunction{Name: "encode_max_depth", Func: func(c *lua.Call) {
			countArguments(c, 1)
			integerSetting(c, 1, &settings.encodeDepthMax, 1, math.MaxInt32)
		}},
		lua.NamedFunction{Name: "decode_max_depth", Func: func(c *lua.Call) {
			countArguments(c, 1)
			integerSetting(c, 1, &settings.decodeDepthMax, 1, math.MaxInt32)
		}},
		lua.NamedFunction{Name: "encode_number_precision", Func: func(c *lua.Call) {
			countArguments(c, 1)
			integerSetting(c, 1, &settings.numberDigits, 1, 14)
		}},
		lua.NamedFunction{Name: "encode_keep_buffer", Func: func(c *lua.Call) {
			countArguments(c, 1)
			boolSetting(c, 1, &settings.keepBuffer)
		}},
		lua.NamedFunction{Name: "encode_invalid_numbers", Func: settings.setInvalid},
		lua.NamedFunction{Name: "decode_invalid_numbers", Func: func(c *lua.Call) {
			countArguments(c, 1)
			boolSetting(c, 1, &settings.decodeInvalidNumbers)
		}},
		lua.NamedFunction{Name: "new", Func: func(c *lua.Call) {
			fresh := jsonDefaults
			c.Return(newJSON(c.State, &fresh).Value())
		}},
	)
	lib.SetText("null", jsonNull)
	lib.SetText("_NAME", lua.String("cjson"))
	lib.SetText("_VERSION", lua.String("2.1.0"))
	return lib
}

func countArguments(c *lua.Call, limit int) {
	if c.Len() > limit {
		c.ArgError(limit+1, "found too many arguments")
	}
}

// integerSetting changes a setting if the argument is given, and returns the setting to the script.
func integerSetting(c *lua.Call, arg int, setting *int, lo, hi int) {
	if !c.Arg(arg).IsNil() {
		n := c.Int(arg)
		if n < lo || n > hi {
			c.ArgError(1, fmt.Sprintf("expected integer between %d and %d", lo, hi))
		}
		*setting = n
	}
	c.Push(lua.Int(*setting))
}

// option returns the position of an argument in words. It raises an error for any other word.
func option(c *lua.Call, arg int, words ...string) int {
	text := c.Text(arg)
	for i, word := range words {
		if text == word {
			return i
		}
	}
	c.ArgError(arg, "invalid option '"+text+"'")
	return 0
}

func boolSetting(c *lua.Call, arg int, setting *bool) {
	switch v := c.Arg(arg); v.Kind() {
	case lua.KindNil:
	case lua.KindBoolean:
		*setting = v.Truth()
	default:
		*setting = option(c, arg, "off", "on") == 1
	}
	c.Push(lua.Bool(*setting))
}

func (s *jsonSettings) setSparse(c *lua.Call) {
	countArguments(c, 3)
	boolSetting(c, 1, &s.sparseArrayToObject)
	integerSetting(c, 2, &s.sparseRatioMax, 0, math.MaxInt32)
	integerSetting(c, 3, &s.sparseSafeIndex, 0, math.MaxInt32)
}

func (s *jsonSettings) setInvalid(c *lua.Call) {
	countArguments(c, 1)
	switch v := c.Arg(1); v.Kind() {
	case lua.KindNil:
	case lua.KindBoolean:
		s.encodeInvalidNumbers = invalidRefused
		if v.Truth() {
			s.encodeInvalidNumbers = invalidWritten
		}
	default:
		s.encodeInvalidNumbers = option(c, 1, "off", "on", "null")
	}
	if s.encodeInvalidNumbers == invalidNull {
		c.Return(lua.String("null"))
		return
	}
	c.Return(lua.Bool(s.encodeInvalidNumbers == invalidWritten))
}
