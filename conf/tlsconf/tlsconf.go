// Package tlsconf owns a node's certificates. It builds the TLS configurations of all listeners and
// dialers from the directives tls-*, and replaces them together when their files are renewed. The
// package starts no goroutine.
package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"
	"time"
)

// forClients returns the configuration for accepting connections on all ports but Raft's.
func (f *files) forClients() (*tls.Config, error) {
	for _, name := range []string{"tls-cert-file", "tls-key-file"} {
		if !f.has(name) {
			return nil, fmt.Errorf("no %s is configured", name)
		}
	}
	cert, err := f.serverCertificate()
	if err != nil {
		return nil, err
	}
	config := &tls.Config{Certificates: []tls.Certificate{cert}, SessionTicketsDisabled: !f.view.Bool("tls-session-caching")}
	if config.ClientCAs, err = f.authorities(); err != nil {
		return nil, err
	}
	switch f.view.String("tls-auth-clients") {
	case "yes":
		config.ClientAuth = tls.RequireAndVerifyClientCert
	case "optional":
		config.ClientAuth = tls.VerifyClientCertIfGiven
	}
	config.MinVersion, config.MaxVersion, err = versions(f.view.String("tls-protocols"))
	return config, err
}

// toSource returns the configuration for the connection to a Redis server. Like redis-server, it
// checks which authority signed the server's certificate, but not the host names in the
// certificate: certificates made for redis-server seldom contain host names.
func (f *files) toSource() (*tls.Config, error) {
	pool, err := f.authorities()
	if err != nil {
		return nil, err
	}
	config := &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(state tls.ConnectionState) error {
		return verifyChain(state.PeerCertificates, pool, x509.ExtKeyUsageServerAuth, time.Now())
	}}
	if f.has("tls-client-cert-file") || f.has("tls-cert-file") {
		cert, err := f.clientCertificate()
		if err != nil {
			return nil, err
		}
		config.Certificates = []tls.Certificate{cert}
	}
	config.MinVersion, config.MaxVersion, err = versions(f.view.String("tls-protocols"))
	return config, err
}

func verifyChain(chain []*x509.Certificate, roots *x509.CertPool, usage x509.ExtKeyUsage, now time.Time) error {
	o := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{usage}, CurrentTime: now}
	for _, cert := range chain[1:] {
		o.Intermediates.AddCert(cert)
	}
	_, err := chain[0].Verify(o)
	return err
}

// versions returns the lowest and the highest TLS version that tls-protocols lists. For an empty
// list, it returns TLS 1.2 and 0, which means no upper limit.
func versions(text string) (minVersion, maxVersion uint16, err error) {
	known := map[string]uint16{"tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13}
	for _, name := range strings.Fields(text) {
		v, ok := known[strings.ToLower(name)]
		if !ok {
			return 0, 0, fmt.Errorf("tls-protocols: %q is not spoken; TLSv1.2 and TLSv1.3 are", name)
		}
		if minVersion == 0 || v < minVersion {
			minVersion = v
		}
		maxVersion = max(maxVersion, v)
	}
	if minVersion == 0 {
		minVersion = tls.VersionTLS12
	}
	return minVersion, maxVersion, nil
}
