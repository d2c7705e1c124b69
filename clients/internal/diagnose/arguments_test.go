package diagnose

import (
	"bytes"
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

// MONITOR and SLOWLOG also show commands that lack arguments.
func TestRedactEachPrefix(t *testing.T) {
	for name, line := range map[string]string{
		"hello": "HELLO 3 SETNAME n AUTH user secret", "auth": "AUTH user secret", "acl|setuser": "ACL SETUSER user >secret",
		"config|set": "CONFIG SET timeout 1 requirepass secret", "migrate": "MIGRATE host 1 k 0 1 AUTH2 user secret",
	} {
		args := bytes.Fields([]byte(line))
		for n := 1; n <= len(args); n++ {
			if got := Redact(conf.Default(), name, args[:n]); len(got) != n || bytes.Contains(bytes.Join(got, nil), []byte("secret")) {
				t.Errorf("%s is shown as %s", args[:n], got)
			}
		}
	}
}
