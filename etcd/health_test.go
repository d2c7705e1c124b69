package etcd_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// overHTTP returns the body of the response.
func (n *node) overHTTP(method, path, body string) string {
	request := must(http.NewRequestWithContext(n.ctx, method, "http://"+n.address+path, strings.NewReader(body)))
	request.Close = true
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	return strings.TrimSpace(string(must(io.ReadAll(response.Body))))
}

func TestHealthReportsAlarms(t *testing.T) {
	t.Parallel()
	const healthy = `{"health":"true","reason":""}`
	n := start(t)
	n.is(n.overHTTP("GET", "/health?serializable=true", ""), healthy)
	n.is(n.put("k", strings.Repeat("v", 1<<20)), "")
	n.Want("CONFIG SET quota-bytes 1", "OK")
	process.Await(t, "the alarm is reported", func() bool {
		return n.overHTTP("GET", "/health", "") == `{"health":"false","reason":"ALARM NOSPACE"}`
	})
	n.is(n.overHTTP("GET", "/health?exclude=NOSPACE", ""), healthy)
	n.is(n.overHTTP("GET", "/readyz", ""), "ok")
}

func TestHealthReportsOldMembers(t *testing.T) {
	t.Parallel()
	n := open(t, uint64(keyspace.SemanticsFirst))
	if got := n.overHTTP("GET", "/health", ""); !strings.Contains(got, `"health":"false"`) {
		t.Errorf("/health = %s, although the group cannot serve etcd's clients", got)
	}
}

func TestAuthStatus(t *testing.T) {
	t.Parallel()
	n := start(t)
	for password, want := range map[string]bool{`""`: false, "secret": true} {
		n.Want("CONFIG SET requirepass "+password, "OK")
		if got := n.overHTTP("POST", "/v3/auth/status", ""); strings.Contains(got, `"enabled":true`) != want {
			t.Errorf("with requirepass %s: %s", password, got)
		}
	}
}
