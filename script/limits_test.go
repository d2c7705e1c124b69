package script

import (
	"errors"
	"testing"

	"github.com/redoubt-db/redoubt/script/lua"
)

// TestDecodersKeepLimits has short texts that would need far more memory when they are decoded.
func TestDecodersKeepLimits(t *testing.T) {
	for _, c := range []struct {
		script string
		want   lua.LimitedResource
	}{
		{`return #cjson.decode("[" .. ("[],"):rep(4e5) .. "1]")`, lua.Bytes},
		{`return #cjson.decode("[[" .. ("1,"):rep(1e6) .. "1]]")`, lua.Bytes},
		{`return #cmsgpack.unpack("\221\255\255\255\255" .. ("\144"):rep(4e5))`, lua.Bytes},
		{`return cjson.encode({("\1"):rep(4e6)})`, lua.Bytes},
		{`cjson.encode_sparse_array(false, 0) return cjson.encode({[2 ^ 31 - 1] = 1})`, lua.Bytes},
		{`local s = ("1"):rep(1e5) while true do cjson.decode(s) end`, lua.Steps},
		{`local s = "[" .. ("1,"):rep(1e5) .. "1]" while true do cjson.decode(s) end`, lua.Steps},
	} {
		s := newLibraries()
		chunk, err := lua.Compile("@user_script", c.script)
		if err != nil {
			t.Fatal(err)
		}
		_, err = s.Run(s.Load(chunk), lua.Limits{StepsMax: 50_000_000, BytesMax: 16 << 20, StrictAccounting: true})
		var limit *lua.LimitError
		if !errors.As(err, &limit) || limit.Resource != c.want {
			steps, bytes := s.Used()
			t.Errorf("%s ends with %v after %d steps and %d bytes", c.script, err, steps, bytes)
		}
	}
}
