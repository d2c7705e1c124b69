package upgrade

import (
	"path/filepath"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/certs"
)

// TestRollingWithTLSDirectives upgrades groups with TLS directives that apply to the Raft port.
// Each member leads once next to old members or new ones, and is killed.
func TestRollingWithTLSDirectives(t *testing.T) {
	shows := func(id *certs.Identity, more ...string) []string {
		return append(more, "--tls-client-cert-file", id.CertFile, "--tls-client-key-file", id.KeyFile)
	}
	const allowed, elsewhere = "--tls-cluster-allowed-names", "127.0.0.99"
	clientsCA := certs.NewAuthority(t)
	for _, s := range []setup{
		{name: "a client certificate outside the allowed names", moreTLS: func(t *testing.T, _ int, ca *certs.Authority) []string {
			return shows(ca.Issue(t, elsewhere), allowed, "127.0.0.1")
		}},
		{name: "only one member has allowed names", moreTLS: func(t *testing.T, member int, ca *certs.Authority) []string {
			return shows(ca.Issue(t, elsewhere), allowed, []string{"", "127.0.0.1", ""}[member])
		}},
		{name: "a client certificate of another authority", moreTLS: func(t *testing.T, _ int, _ *certs.Authority) []string {
			return shows(clientsCA.Issue(t, "127.0.0.1"), "--tls-ca-cert-dir", filepath.Dir(clientsCA.File))
		}},
		{name: "different protocols", moreTLS: func(_ *testing.T, member int, _ *certs.Authority) []string {
			return []string{"--tls-protocols", []string{"TLSv1.2", "TLSv1.3", ""}[member]}
		}},
	} {
		t.Run(s.name, func(t *testing.T) {
			s.tls = true
			r := newRolling(t, s)
			r.startLoad("counter:")
			for _, n := range r.Nodes {
				r.replace(n, r.new)
				r.leadUnderLoad(n)
				r.crash(n)
			}
			r.finish()
		})
		if testing.Short() {
			break
		}
	}
}
