package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/certs"
)

func TestCertificateOfLocalMember(t *testing.T) {
	const host = "192.0.2.1"
	own, other := certs.NewAuthority(t), certs.NewAuthority(t)
	for _, c := range []struct {
		issuer           *certs.Authority
		ip, allowedNames string
		isAccepted       bool
	}{
		{own, host, "", true}, {own, "192.0.2.2", "localhost", true},
		{own, "192.0.2.2", "", false}, {own, "192.0.2.2", "other.example", false}, {other, host, "localhost", false},
	} {
		members := &memberConfig{authorities: own.Pool, allowedNames: strings.Fields(c.allowedNames)}
		members.client.Leaf = &x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
		active := newActiveConfig(&loadedConfig{members: members})
		config, _ := active.ToClientPort(host, "")
		active.AcceptAllowedNames(config)
		chain, _ := x509.ParseCertificates(c.issuer.Issue(t, c.ip).Pair.Certificate[0])
		if err := config.VerifyConnection(tls.ConnectionState{PeerCertificates: chain}); (err == nil) != c.isAccepted {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
