package subscribers

import (
	"bytes"
	"testing"
)

func FuzzDecode(f *testing.F) {
	valid := Report{Begin, 1, 2, []Count{{Topic{Pattern, "a*"}, 3}, {Topic{ShardChannel, ""}, 0}}}.Encode()
	for n := range len(valid) + 1 {
		f.Add(valid[:n:n])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := Decode(b)
		if err == nil && !bytes.Equal(r.Encode(), b) || err != nil && bytes.Equal(b, valid) {
			t.Errorf("Decode(% x) = %v, %v", b, r, err)
		}
	})
}

func TestInvalidReportsAreRefused(t *testing.T) {
	for _, r := range []Report{
		{Op: Begin - 1}, {Op: End + 1}, {Op: End, Counts: []Count{{}}}, {Op: Update, Counts: []Count{{Topic: Topic{Kind: Kinds}}}},
	} {
		if _, err := Decode(r.Encode()); err == nil {
			t.Errorf("%+v is accepted", r)
		}
	}
}
