package clients

import (
	"errors"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/commit"
)

func TestErrorStatsCountWhatClientsGet(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	admin := n.dial(t)
	timeOut := func(c *steppedClient) { c.reply(commit.OutcomeUnknown) }
	for name, row := range map[string]struct {
		do   func(*steppedClient)
		want string
	}{
		"a client":          {timeOut, "errorstat_TIMEOUT:count=1"},
		"a member's login":  {func(c *steppedClient) { c.want(`AUTH " members" key; NONE`, "WRONGPASS", "ERR") }, ""},
		"a member's hello":  {func(c *steppedClient) { c.want("RAFT HELLO; NONE", "ERR") }, ""},
		"a guess after it":  {func(c *steppedClient) { c.want(`AUTH " members" key; AUTH ada guess`) }, "errorstat_WRONGPASS:count=1"},
		"a forwarded error": {func(c *steppedClient) { c.sharding.servesForwarded = true; timeOut(c) }, ""},
		"after a timeout":   {func(c *steppedClient) { c.onInputClosed(nil); timeOut(c) }, ""},
		"after a reset":     {func(c *steppedClient) { c.receive("LSET none 0 v"); c.onInputClosed(errors.New("reset")); c.gets() }, ""},
		"after a half-close": {func(c *steppedClient) { c.receive("LSET none 0 v"); c.onInputClosed(nil); c.gets("ERR") },
			"errorstat_ERR:count=1"},
	} {
		admin.Want("CONFIG RESETSTAT", "OK")
		row.do(n.stepped(t))
		if got := strings.TrimSpace(strings.TrimPrefix(admin.Ask(t, "INFO", "errorstats").Text, "# Errorstats")); got != row.want {
			t.Errorf("%s: %q, want %q", name, got, row.want)
		}
	}
}
