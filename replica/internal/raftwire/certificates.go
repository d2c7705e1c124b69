package raftwire

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
)

// TLSFiles names the PEM files of a transport on which both sides of a connection show a
// certificate. The node's certificate must name the host of its address, and the authority that
// signed all certificates must be in CAFile.
type TLSFiles struct {
	CAFile, CertFile, KeyFile string
	AllowedNames              []string // a connecting member's certificate must have one of these names; without any, all are accepted
}

// load reads the files, and returns the settings for accepted connections.
func (f *TLSFiles) load() (*tls.Config, error) {
	pair, err := tls.LoadX509KeyPair(f.CertFile, f.KeyFile)
	if err != nil {
		return nil, err
	}
	pem, err := os.ReadFile(f.CAFile)
	if err != nil {
		return nil, err
	}
	c := &tls.Config{
		Certificates: []tls.Certificate{pair}, ClientCAs: x509.NewCertPool(), ClientAuth: tls.RequireAndVerifyClientCert,
		DynamicRecordSizingDisabled: true, SessionTicketsDisabled: true,
	}
	if !c.ClientCAs.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("%s has no certificate", f.CAFile)
	}
	if len(f.AllowedNames) > 0 {
		c.VerifyConnection = func(state tls.ConnectionState) error { return hasName(state.PeerCertificates[0], f.AllowedNames) }
	}
	return c, nil
}

// serverTLS reads the files for each connection, as clientTLS does, so that certificates can be
// replaced without a restart. If they cannot be read, the last good ones are used. It returns nil
// if connections are not encrypted.
func (t *Transport) serverTLS() *tls.Config {
	if t.o.TLS == nil {
		return nil
	}
	secure, err := t.o.TLS.load()
	if err != nil {
		t.log.Warn("the certificates for other members cannot be read; those read before stay in use", "err", err)
		return t.tls.Load()
	}
	t.tls.Store(secure)
	return secure
}

// clientTLS returns nil if connections are not encrypted.
func (t *Transport) clientTLS(address string) (*tls.Config, error) {
	if t.o.TLS == nil {
		return nil, nil
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, fmt.Errorf("raftwire: %w", err)
	}
	c, err := t.o.TLS.load()
	if err != nil {
		return nil, fmt.Errorf("raftwire: certificates: %w", err)
	}
	return &tls.Config{ServerName: host, Certificates: c.Certificates, RootCAs: c.ClientCAs, DynamicRecordSizingDisabled: true}, nil
}

// hasName returns an error that lists the certificate's names, unless one of them is allowed.
func hasName(cert *x509.Certificate, allowed []string) error {
	for _, name := range allowed {
		if cert.VerifyHostname(name) == nil || cert.Subject.CommonName == name {
			return nil
		}
	}
	own := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		own = append(own, ip.String())
	}
	return fmt.Errorf("the certificate is of %q (%s), none of which tls-cluster-allowed-names has",
		cert.Subject.CommonName, strings.Join(own, ", "))
}
