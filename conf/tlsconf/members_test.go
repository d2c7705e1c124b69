package tlsconf

import (
	"crypto/x509"
	"net"
	"strings"
	"testing"
)

// TestUnfitCertificates checks that a node detects by itself that other members would refuse its
// certificate.
func TestUnfitCertificates(t *testing.T) {
	for _, c := range []struct {
		host   string
		usages []x509.ExtKeyUsage
		want   string
	}{
		{"10.0.0.1", nil, ""},
		{"10.0.0.1", []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth}, ""},
		{"10.0.0.1", []x509.ExtKeyUsage{x509.ExtKeyUsageAny}, ""},
		{"10.0.0.1", []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, "lacks clientAuth"},
		{"10.0.0.1", []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, "lacks serverAuth"},
		{"10.0.0.2", nil, "10.0.0.2"},
	} {
		cert := &x509.Certificate{IPAddresses: []net.IP{net.IPv4(10, 0, 0, 1)}, ExtKeyUsage: c.usages}
		if got := certificateProblem(cert, cert, c.host); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("a certificate for 10.0.0.1 with usages %v, at %s: %q, want %q", c.usages, c.host, got, c.want)
		}
	}
}
