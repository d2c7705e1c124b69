package server

import (
	"log/slog"
	"os"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/conf/tlsconf"
	"github.com/redoubt-db/redoubt/test/lib/certs"
)

func TestOnlyARepeatedReloadFailureIsReported(t *testing.T) {
	id := certs.NewAuthority(t).Issue(t, loopbackIP)
	set, _, err := conf.Load([]string{"--tls-port", "1", "--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile,
		"--tls-ca-cert-file", id.By.File}, nil)
	if err != nil {
		t.Fatal(err)
	}
	c, err := newCertificateReloader(set, slog.New(slog.DiscardHandler), func() tlsconf.Peers { return tlsconf.Peers{} })
	if err != nil {
		t.Fatal(err)
	}
	first, failures := c.active.Config(), 0
	reload := func(wantReported, wantReplaced bool) {
		t.Helper()
		failures = c.reload(failures)
		if reason, replaced := c.reloadReason(), c.active.Config() != first; (reason != "") != wantReported || replaced != wantReplaced {
			t.Errorf("reported %q, replaced %v; want %v, %v", reason, replaced, wantReported, wantReplaced)
		}
	}
	if err := os.Truncate(id.KeyFile, 0); err != nil {
		t.Fatal(err)
	}
	reload(false, false)
	reload(true, false)
	id.Renew(t, id.By, loopbackIP)
	reload(false, true)
}
