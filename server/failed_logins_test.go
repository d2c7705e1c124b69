package server

import (
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// TestFailedLoginsAtOtherPortsAreLogged needs several nodes: a host is logged once a minute.
func TestFailedLoginsAtOtherPortsAreLogged(t *testing.T) {
	t.Parallel()
	for _, login := range []string{"AUTH guess", "HELLO 3 AUTH default guess", "AUTH nobody guess", "etcd"} {
		var log talk.Log
		sentinel, etcd := strconv.Itoa(process.MustPort(t)), strconv.Itoa(process.MustPort(t))
		startNodeLogging(t, &log, "--requirepass", "secret", "--sentinel-port", sentinel, "--sentinel-password", "other",
			"--etcd-port", etcd)
		c := talk.Dial(t, loopbackIP+":"+sentinel)
		const line = `wrong user name or password" from=127.0.0.1:`
		if c.Want("AUTH other", "OK"); strings.Contains(log.String(), line) {
			t.Errorf("after the right password the log says %s", log.String())
		}
		if login != "etcd" {
			c.Contains(login, "WRONGPASS")
		} else if r, err := http.Post("http://"+loopbackIP+":"+etcd+"/v3/auth/authenticate", "application/json",
			strings.NewReader(`{"name":"default","password":"guess"}`)); err == nil {
			r.Body.Close()
		}
		if said := log.String(); !strings.Contains(said, line) || strings.Contains(said, "guess") {
			t.Errorf("after %s the log says %s", login, said)
		}
	}
}
