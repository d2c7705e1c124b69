package chaos

import (
	"strings"
	"time"
)

// logins increments a counter on short connections, whose user keeps losing other passwords and
// permissions. A write that apply rejects for that, and its member repeats, must count once.
func logins() workload {
	return workload{name: "logins", clientsPerNode: 2, run: countAsChangingUser, check: checkCounters,
		final: func(tr *harness, h *history, c *client) {
			tr.retryUntilAnswered(h, c, calm+" GET", []string{"GET", tr.key("logins")})
		},
	}
}

func countAsChangingUser(tr *harness, h *history, c *client) {
	changes := []string{">other +@all", "<other", "-keys", "-append"}
	try := func(line string) bool { // any error is allowed: the user may lack the password or the command
		_, result := c.do(strings.Fields(line))
		c.unexpected = nil
		return result == done
	}
	for ; tr.running(); tr.wait(50 * time.Millisecond) {
		if c.close(); c.rng.IntN(3) == 0 {
			try("ACL SETUSER shop on >mine ~* &* +@all " + changes[c.rng.IntN(len(changes))])
		} else if try("AUTH shop mine") {
			tr.ask(h, c, kindIncr, []string{"INCR", tr.key("logins")})
			try("APPEND " + tr.key("denied") + " x")
			tr.ask(h, c, kindIncr, []string{"INCR", tr.key("logins")})
		}
	}
}
