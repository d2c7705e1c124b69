package lua

import (
	"syscall"
	"testing"
)

// cpuTime returns the CPU time that the process has used, in nanoseconds. It is more reliable than
// the clock while other programs run.
func cpuTime(b *testing.B) float64 {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return float64(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkScripts runs programs whose times can be compared with those of other engines.
// redis.call is a stub that reads and writes a table.
func BenchmarkScripts(b *testing.B) {
	s := NewState()
	s.AddBase()
	s.AddTable()
	s.AddMath()
	keys, args := s.NewTable(0, 0), s.NewTable(0, 0)
	keys.Append(String("key"))
	args.Append(String("token"))
	redis, store := s.NewTable(0, 0), s.NewTable(0, 0)
	s.Register(redis, NamedFunction{"call", func(c *Call) {
		switch command, key := c.Text(1), c.Arg(2); command {
		case "GET":
			c.Return(store.Get(key))
		case "SET":
			store.Set(key, c.Arg(3))
			c.Return(True)
		case "DEL":
			c.Return(Int(1))
		case "INCR":
			f, _ := ToNumber(store.GetText("counter"))
			store.SetText("counter", Number(f+1))
			c.Return(Number(f + 1))
		}
	}})
	store.SetText("key", String("token"))
	s.Globals().SetText("redis", redis.Value())
	s.Globals().SetText("KEYS", keys.Value())
	s.Globals().SetText("ARGV", args.Value())
	s.Freeze()
	for _, c := range []struct{ name, text string }{
		{"empty", ""},
		{"incr", "return redis.call('INCR',KEYS[1])"},
		{"unlock", "if redis.call('GET',KEYS[1]) == ARGV[1] then return redis.call('DEL',KEYS[1]) else return 0 end"},
		{"additions", "local x = 0 for i = 1, 1000000 do x = x + i end return x"},
		{"fib", "local function fib(n) if n < 2 then return n end return fib(n-1) + fib(n-2) end return fib(24)"},
		{"fields", "local t = {a = 1, b = 2, c = 3} for i = 1, 100000 do t.a = t.b + i t.b = t.c t.c = t.a end return t.a"},
		{"elements", "local t = {} for i = 1, 100000 do t[i] = i end local x = 0 for i = 1, #t do x = x + t[i] end return x"},
		{"appends", "local t = {} for i = 1, 100000 do t[#t + 1] = i end return #t"},
		{"inserts", "local t = {} for i = 1, 100000 do table.insert(t, i) end return #t"},
		{"powers", "local x = 0 for i = 1, 10000 do x = x + i ^ 1.5 end return x"},
		{"wholepowers", "local x = 0 for i = 1, 10000 do x = x + i ^ 3 end return x"},
		{"logs", "local x = 0 for i = 1, 10000 do x = x + math.log(i) + math.exp(1 / i) + math.sin(i) end return x"},
		{"strings", "local t = {} for i = 1, 10000 do t['k' .. i] = i end local n = 0 for k, v in pairs(t) do n = n + v end return n"},
	} {
		b.Run(c.name, func(b *testing.B) {
			chunk, err := Compile("@user_script", c.text)
			if err != nil {
				b.Fatal(err)
			}
			f := s.Load(chunk)
			b.ReportAllocs()
			before := cpuTime(b)
			for b.Loop() {
				if _, err := s.Run(f, DefaultLimits); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric((cpuTime(b)-before)/float64(b.N), "cpu-ns/op")
		})
	}
}
