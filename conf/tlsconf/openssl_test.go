package tlsconf

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/test/lib/certs"
)

func textOf(t *testing.T, paths ...string) (all string) {
	t.Helper()
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		all += string(text)
	}
	return all
}

// filesWith returns the files of a node that has these texts. The CAs are in a file or a directory.
func filesWith(t *testing.T, cert, key, caDirective, ca string) *files {
	t.Helper()
	args := []string{"--tls-port", "1"}
	for _, f := range [][2]string{{"tls-cert-file", cert}, {"tls-key-file", key}, {caDirective, ca}} {
		path := filepath.Join(t.TempDir(), "pem")
		if err := os.WriteFile(path, []byte(f[1]), 0o600); err != nil {
			t.Fatal(err)
		}
		if f[0] == "tls-ca-cert-dir" {
			path = filepath.Dir(path)
		}
		args = append(args, "--"+f[0], path)
	}
	set, _, err := conf.Load(args, nil)
	if err != nil {
		t.Fatal(err)
	}
	return readFiles(set.View())
}

func TestChainComesFromAuthorities(t *testing.T) {
	root := certs.NewAuthority(t)
	upper := root.NewIntermediate(t, "upper")
	lower := upper.NewIntermediate(t, "lower")
	id := lower.Issue(t, "127.0.0.1")
	bundle := textOf(t, root.File, upper.NewIntermediate(t, "lower").File, upper.File, lower.File)
	for _, directive := range []string{"tls-ca-cert-file", "tls-ca-cert-dir"} {
		f := filesWith(t, textOf(t, id.CertFile), textOf(t, id.KeyFile), directive, bundle)
		server, serverErr := f.forClients()
		client, clientErr := f.toSource()
		if serverErr != nil || clientErr != nil {
			t.Fatal(serverErr, clientErr)
		}
		for _, pair := range append(server.Certificates, client.Certificates...) {
			chain := parseCertificates(pair.Certificate)
			if err := verifyChain(chain, root.Pool, x509.ExtKeyUsageAny, chain[0].NotAfter.Add(-1e10)); err != nil || len(chain) != 3 {
				t.Errorf("%s: a peer that knows the root gets %d certificates: %v", directive, len(chain), err)
			}
		}
	}
	f := filesWith(t, textOf(t, id.CertFile, lower.File), textOf(t, id.KeyFile), "tls-ca-cert-file", bundle)
	if pair, err := f.serverCertificate(); err != nil || len(pair.Certificate) != 2 {
		t.Errorf("a given chain of 2 certificates has %d: %v", len(pair.Certificate), err)
	}
}

func TestFormsOfOpenSSLAreNamed(t *testing.T) {
	id := certs.NewAuthority(t).Issue(t, "127.0.0.1")
	cert, key, ca := textOf(t, id.CertFile), textOf(t, id.KeyFile), textOf(t, id.By.File)
	trusted := strings.NewReplacer("CERTIFICATE", "TRUSTED CERTIFICATE").Replace
	const (
		pkcs8  = "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n"
		legacy = "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\nAAAA\n" +
			"-----END RSA PRIVATE KEY-----\n"
	)
	for i, c := range []struct{ cert, key, directive, ca, want string }{
		{cert, pkcs8, "tls-ca-cert-file", ca, "passphrase"},
		{cert, legacy, "tls-ca-cert-file", ca, "passphrase"},
		{trusted(cert), key, "tls-ca-cert-file", ca, "openssl x509"},
		{cert, key, "tls-ca-cert-file", trusted(ca), "openssl x509"},
		{cert, key, "tls-ca-cert-file", ca + trusted(ca), "openssl x509"},
		{cert, key, "tls-ca-cert-dir", trusted(ca), "openssl x509"},
	} {
		if _, err := filesWith(t, c.cert, c.key, c.directive, c.ca).forClients(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("case %d: %v, want %q", i, err, c.want)
		}
	}
}
