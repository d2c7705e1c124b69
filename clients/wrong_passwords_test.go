package clients

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// TestWrongPasswordIsLogged with AUTH and HELLO, and with the address; a right one is not.
func TestWrongPasswordIsLogged(t *testing.T) {
	for _, line := range []string{"AUTH wrong", "AUTH nobody secret", "HELLO 3 AUTH default wrong"} {
		var said talk.Log
		c := startNodeLogging(t, &said, "--requirepass", "secret").dial(t)
		c.Send("AUTH", "secret")
		c.Expect("+ OK")
		if strings.Contains(said.String(), "wrong") {
			t.Errorf("a right password is logged as a wrong one: %s", said.String())
		}
		c.Send(strings.Fields(line)...)
		c.Expect("- WRONGPASS invalid username-password pair or user is disabled.")
		if got := said.String(); !strings.Contains(got, "from=127.0.0.1:") || strings.Contains(got, "secret") {
			t.Errorf("after %s the log says %s", line, got)
		}
	}
}
