package diagnose

import (
	"testing"

	"github.com/redoubt-db/redoubt/conf"
)

func TestRedactKeepsOrdinaryArguments(t *testing.T) {
	args := [][]byte{[]byte("CONFIG"), []byte("SET"), []byte("timeout"), []byte("1"), []byte("REQUIREPASS"), []byte("x")}
	got := Redact(conf.Default(), "config|set", args)
	if string(got[3]) != "1" || string(got[5]) != redacted || string(args[5]) != "x" {
		t.Errorf("redact = %q of %q", got, args)
	}
}
