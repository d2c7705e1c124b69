package tlsconf

import (
	"crypto/x509"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/pemfile"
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
func (c *ActiveConfig) Expiries() []CertValidity { return c.active.Load().expiries }

// hasExpired reports whether clients and members alike refuse the certificate of this node's ports.
// Its file may also have an expired certificate that nobody needs, such as an old cross-signature.
func (l *loadedConfig) hasExpired(now time.Time) bool {
	isExpired := func(v CertValidity) bool { return v.Directive == "tls-cert-file" && now.After(v.NotAfter) }
	if l.members == nil || !slices.ContainsFunc(l.expiries, isExpired) {
		return false
	}
	chain := parseCertificates(l.members.raftPort.Certificates[0].Certificate)
	return verifyChain(chain, l.members.authorities, x509.ExtKeyUsageAny, now) != nil
}

func (f *files) expiries() (list []CertValidity) {
	add := func(directive string, last bool, in ...file) {
		certs := certificatesIn(in)
		if len(certs) == 0 {
			return
		}
		slices.SortFunc(certs, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		if last {
			slices.Reverse(certs)
		}
		list = append(list, CertValidity{directive, f.view.String(directive), certs[0].NotBefore, certs[0].NotAfter})
	}
	add("tls-cert-file", false, f.named["tls-cert-file"])
	if connects(f.view) {
		add("tls-client-cert-file", false, f.named["tls-client-cert-file"])
	}
	add("tls-ca-cert-file", true, f.named["tls-ca-cert-file"])
	add("tls-ca-cert-dir", true, f.inCADir...)
	slices.SortStableFunc(list, func(a, b CertValidity) int { return a.NotAfter.Compare(b.NotAfter) })
	return list
}

// certificatesIn skips what it cannot parse.
func certificatesIn(list []file) (certs []*x509.Certificate) {
	for _, f := range list {
		certs = append(certs, pemfile.Certificates(f.content)...)
	}
	return certs
}

func parseCertificates(encoded [][]byte) (certs []*x509.Certificate) {
	for _, der := range encoded {
		if cert, err := x509.ParseCertificate(der); err == nil {
			certs = append(certs, cert)
		}
	}
	return certs
}
