package raftwire

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
)

// Allow restricts connections to certificates with one of these names, which may be IP addresses.
// Without names every certificate of the authority is accepted. It must be called before Start.
func (t *Transport) Allow(names []string) { t.allowedCertNames = names }

// accepting returns the TLS settings for accepted connections.
func (t *Transport) accepting(c *tls.Config) *tls.Config {
	if c = fullRecords(c); c != nil && len(t.allowedCertNames) > 0 {
		c.VerifyConnection = func(state tls.ConnectionState) error { return hasName(state.PeerCertificates[0], t.allowedCertNames) }
	}
	return c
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
