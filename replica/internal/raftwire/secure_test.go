package raftwire

import (
	"crypto/tls"
	"fmt"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// member returns a node at an IP address, with a certificate signed by one authority, that trusts
// another.
func member(t *testing.T, by *certs.Authority, ip string, trusts *certs.Authority) Options {
	t.Helper()
	id, c := by.Issue(t, ip), plain()
	own := []tls.Certificate{id.Pair}
	c.TLS = &TLS{
		Accept: func() *tls.Config {
			return &tls.Config{Certificates: own, ClientCAs: trusts.Pool, ClientAuth: tls.RequireAndVerifyClientCert}
		},
		Dial: func(host string) *tls.Config {
			return &tls.Config{ServerName: host, Certificates: own, RootCAs: trusts.Pool}
		},
	}
	return c
}

func TestEncrypted(t *testing.T) {
	ca := certs.NewAuthority(t)
	a, b := openPair(t, member(t, ca, "127.0.0.1", ca), member(t, ca, "127.0.0.1", ca))
	deliver(t, a, b, 1, 15<<10, 17<<10, readBuffer, 5<<20, 1)
	if err := sendFile(a, make([]byte, 2<<20)); err != nil || len(b.snapshots) != 1 {
		t.Errorf("SendSnapshot = %v, and %d files have arrived", err, len(b.snapshots))
	}
}

// TestStrangersAreRefused: their messages do not arrive. The node that refused them lists those
// with certificates, and logs the others.
func TestStrangersAreRefused(t *testing.T) {
	ca, other := certs.NewAuthority(t), certs.NewAuthority(t)
	for _, c := range []struct {
		name     string
		from, to Options
		says     string // the node that accepts the connection
	}{
		{"signed by somebody else", member(t, other, "127.0.0.1", ca), member(t, ca, "127.0.0.1", ca), "unknown authority"},
		{"a server signed by somebody else", member(t, ca, "127.0.0.1", ca), member(t, other, "127.0.0.1", ca), "bad certificate"},
		{"a server of another host", member(t, ca, "127.0.0.1", ca), member(t, ca, "127.0.0.2", ca), "bad certificate"},
		{"no certificate", plain(), member(t, ca, "127.0.0.1", ca), "didn't provide a certificate"},
		{"to one without a certificate", member(t, ca, "127.0.0.1", ca), plain(), "bad certificate"},
	} {
		t.Run(c.name, func(t *testing.T) {
			a, b := openPair(t, c.from, c.to)
			said := func() string { return fmt.Sprint(b.log, b.Refusals()) }
			a.Send(batchOf(1))
			process.Await(t, "the reason is logged", func() bool { return strings.Contains(said(), c.says) })
			if !strings.Contains(said(), c.says) {
				t.Errorf("it says\n%s", said())
			}
			if len(b.messages) > 0 {
				t.Error("a message arrived")
			}
		})
	}
}
