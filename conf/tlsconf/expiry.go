package tlsconf

import (
	"crypto/x509"
	"encoding/pem"
	"os"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/conf"
)

// A certificate needs renewal in the last 1/renewalDivisor of its validity, but at most
// renewalNoticeMax before it expires. Automatic issuers renew earlier, usually when a third is
// left, so short-lived certificates raise no alarm while their renewal works.
const (
	renewalDivisor   = 6
	renewalNoticeMax = 14 * 24 * time.Hour
)

// CertValidity is the validity of the certificate that a directive names.
type CertValidity struct {
	Directive, Path     string
	NotBefore, NotAfter time.Time
}

// NeedsRenewal reports whether the certificate has expired, or will do so soon.
func (v *CertValidity) NeedsRenewal(now time.Time) bool {
	return v.NotAfter.Sub(now) < min(renewalNoticeMax, v.NotAfter.Sub(v.NotBefore)/renewalDivisor)
}

// Expiries returns the validity of the certificates in use, the first to expire first. For a chain,
// that is the validity of its first certificate to expire. For CAs it is that of the last one,
// since a bundle may contain old CAs that no longer matter.
func (c *ActiveConfig) Expiries(view *conf.View) (list []CertValidity) {
	connects := view.Bool("tls-cluster") || view.Bool("tls-replication")
	active := c.active.Load()
	if !connects && active == nil {
		return nil
	}
	add := func(directive string, certs []*x509.Certificate, last bool) {
		if len(certs) == 0 {
			return
		}
		slices.SortFunc(certs, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		if last {
			slices.Reverse(certs)
		}
		list = append(list, CertValidity{directive, view.String(directive), certs[0].NotBefore, certs[0].NotAfter})
	}
	if active != nil { // which may be older than the file
		add("tls-cert-file", parseCertificates(active.config.Certificates[0].Certificate), false)
	} else {
		add("tls-cert-file", readCertificates(view.String("tls-cert-file")), false)
	}
	if connects {
		add("tls-client-cert-file", readCertificates(view.String("tls-client-cert-file")), false)
	}
	add("tls-ca-cert-file", readCertificates(view.String("tls-ca-cert-file")), true)
	add("tls-ca-cert-dir", readCertificates(filesIn(view.String("tls-ca-cert-dir"))...), true)
	slices.SortStableFunc(list, func(a, b CertValidity) int { return a.NotAfter.Compare(b.NotAfter) })
	return list
}

// readCertificates returns the certificates in PEM files. It skips what it cannot read.
func readCertificates(paths ...string) []*x509.Certificate {
	var encoded [][]byte
	for _, path := range paths {
		text, _ := os.ReadFile(path)
		for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
			if block.Type == "CERTIFICATE" {
				encoded = append(encoded, block.Bytes)
			}
		}
	}
	return parseCertificates(encoded)
}

func parseCertificates(encoded [][]byte) (certs []*x509.Certificate) {
	for _, der := range encoded {
		if cert, err := x509.ParseCertificate(der); err == nil {
			certs = append(certs, cert)
		}
	}
	return certs
}
