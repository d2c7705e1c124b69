package lua

import "math"

// AddString adds the table string, and makes its functions the methods of strings.
func (s *State) AddString() {
	functions := []NamedFunction{
		{"byte", stringByte},
		{"char", stringChar},
		{"dump", stringDump},
		{"find", stringFind},
		{"format", stringFormat},
		{"gfind", stringGmatch},
		{"gmatch", stringGmatch},
		{"gsub", stringGsub},
		{"len", stringLen},
		{"lower", stringLower},
		{"match", stringMatch},
		{"rep", stringRep},
		{"reverse", stringReverse},
		{"sub", stringSub},
		{"upper", stringUpper},
	}
	lib := s.NewTable(0, len(functions))
	s.Register(lib, functions...)
	lib.SetText("gfind", lib.GetText("gmatch")) // the old name of the same function
	s.Globals().SetText("string", lib.Value())
	methods := s.NewTable(0, 1)
	methods.SetText("__index", lib.Value())
	s.SetTextMetatable(methods)
}

// int32 returns an argument that the function stores in 32 bits.
func (c *Call) int32(i int) int { return int(int32(c.Int(i))) }

func (c *Call) optInt32(i, fallback int) int { return int(int32(c.OptInt(i, fallback))) }

// position converts a position that may count from the end into one that counts from the start.
func position(i, length int) int {
	if i < 0 {
		i += length + 1
	}
	return max(i, 0)
}

func stringLen(c *Call) { c.Return(Int(len(c.Text(1)))) }

func stringSub(c *Call) {
	s := c.Text(1)
	from, to := position(c.Int(2), len(s)), position(c.OptInt(3, -1), len(s))
	from, to = max(from, 1), min(to, len(s))
	if from > to {
		c.Return(c.NewString(""))
		return
	}
	c.Return(c.NewSubstring(s[from-1 : to]))
}

func stringReverse(c *Call) {
	s := c.Text(1)
	b := c.NewBuffer()
	b.Reserve(len(s))
	for i := len(s) - 1; i >= 0; i-- {
		b.Bytes = append(b.Bytes, s[i])
	}
	c.Charge(len(s) / scanBytesPerStep)
	c.chargeAlloc(len(s))
	c.Return(b.Value())
}

func stringLower(c *Call) { c.mapLetters('A', 'Z') }

func stringUpper(c *Call) { c.mapLetters('a', 'z') }

// mapLetters gives the letters of a range the other case.
func (c *Call) mapLetters(from, to byte) {
	s := c.Text(1)
	b := c.NewBuffer()
	b.Reserve(len(s))
	for i := range len(s) {
		letter := s[i]
		if letter >= from && letter <= to {
			letter ^= 0x20
		}
		b.Bytes = append(b.Bytes, letter)
	}
	c.Charge(len(s) / scanBytesPerStep)
	c.chargeAlloc(len(s))
	c.Return(b.Value())
}

func stringRep(c *Call) {
	s, n := c.Text(1), max(c.int32(2), 0)
	if len(s) > 0 && n > math.MaxInt/2/len(s) {
		n = math.MaxInt / 2 / len(s) // more than any limit allows
	}
	b := c.NewBuffer()
	b.Reserve(n * len(s))
	b.Bytes = b.Bytes[:n*len(s)]
	for done := copy(b.Bytes, s); done > 0 && done < len(b.Bytes); {
		done += copy(b.Bytes[done:], b.Bytes[:done])
	}
	c.Return(b.Value())
}

func stringByte(c *Call) {
	s := c.Text(1)
	from := position(c.OptInt(2, 1), len(s))
	to := position(c.OptInt(3, from), len(s))
	from, to = max(from, 1), min(to, len(s))
	if to-from+1 > resultsMax-c.Len() {
		c.Errorf("stack overflow (string slice too long)")
	}
	if from == to {
		c.Return(Int(int(s[from-1])))
		return
	}
	if n := to - from; n > freeResults {
		c.ChargeStrict(n)
		c.GrowStrict(n * bytesSlot)
	}
	for i := from; i <= to; i++ {
		c.Charge(1)
		c.Push(Int(int(s[i-1])))
	}
}

func stringChar(c *Call) {
	b := c.NewBuffer()
	b.Reserve(c.Len())
	for i := 1; i <= c.Len(); i++ {
		n := c.int32(i)
		if n != int(byte(n)) {
			c.ArgError(i, "invalid value")
		}
		b.Bytes = append(b.Bytes, byte(n))
	}
	c.Charge(c.Len())
	c.Return(b.Value())
}

// binaryHead is the beginning of a function's binary form. Nothing follows it, since scripts cannot
// load binary code.
const binaryHead = "\x1bLuaQ"

// stringDump raises an error for library functions, as Lua does.
func stringDump(c *Call) {
	if c.Want(1, KindFunction).fn().proto == nil {
		c.Errorf("unable to dump given function")
	}
	c.Return(c.NewString(binaryHead))
}
