package pemfile

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"slices"
	"time"
)

// Errors for the forms that OpenSSL reads and Go does not.
var (
	ErrEncryptedKey = errors.New("the key is encrypted with a passphrase, which is not supported; decrypt it with: " +
		"openssl pkey -in OLD -out NEW")
	ErrTrustedCertificate = errors.New("OpenSSL's form TRUSTED CERTIFICATE is not supported; convert each such certificate with: " +
		"openssl x509 -in OLD -out NEW")
)

func blocks(text []byte) (list []*pem.Block) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		list = append(list, block)
	}
	return list
}

// CheckCertificates refuses a text of which Go would skip a certificate that OpenSSL reads.
func CheckCertificates(text []byte) error {
	if slices.ContainsFunc(blocks(text), func(b *pem.Block) bool { return b.Type == "TRUSTED CERTIFICATE" }) {
		return ErrTrustedCertificate
	}
	return nil
}

func isEncryptedKey(b *pem.Block) bool {
	return b.Type == "ENCRYPTED PRIVATE KEY" || b.Headers["Proc-Type"] == "4,ENCRYPTED"
}

// Certificates returns the certificates in a text. It skips what it cannot parse.
func Certificates(text []byte) (certs []*x509.Certificate) {
	for _, block := range blocks(text) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil && block.Type == "CERTIFICATE" {
			certs = append(certs, cert)
		}
	}
	return certs
}

// KeyPair is tls.X509KeyPair. As in OpenSSL, a certificate that comes without a chain gets one from
// the authorities, so that a peer needs to know only the root.
func KeyPair(certText, keyText []byte, authorities []*x509.Certificate) (tls.Certificate, error) {
	pair, err := tls.X509KeyPair(certText, keyText)
	switch {
	case err == nil:
	case slices.ContainsFunc(blocks(keyText), isEncryptedKey):
		return pair, ErrEncryptedKey
	case CheckCertificates(certText) != nil:
		return pair, ErrTrustedCertificate
	default:
		return pair, err
	}
	if given := Certificates(certText); len(pair.Certificate) == 1 && len(given) == 1 {
		for _, cert := range intermediates(given[0], authorities) {
			pair.Certificate = append(pair.Certificate, cert.Raw)
		}
	}
	return pair, nil
}

// intermediates returns the issuers of a certificate in their order, without the root.
func intermediates(cert *x509.Certificate, authorities []*x509.Certificate) (chain []*x509.Certificate) {
	for !isSelfSigned(cert) {
		cert = issuerOf(cert, authorities)
		if cert == nil || isSelfSigned(cert) || slices.Contains(chain, cert) {
			break
		}
		chain = append(chain, cert)
	}
	return chain
}

func isSelfSigned(cert *x509.Certificate) bool {
	return bytes.Equal(cert.RawIssuer, cert.RawSubject) &&
		cert.CheckSignature(cert.SignatureAlgorithm, cert.RawTBSCertificate, cert.Signature) == nil
}

// issuerOf returns the first issuer that is valid now, or nil. A bundle may still have the expired
// certificate of a renewed authority.
func issuerOf(cert *x509.Certificate, authorities []*x509.Certificate) *x509.Certificate {
	now := time.Now()
	for _, ca := range authorities {
		isValid := !now.Before(ca.NotBefore) && !now.After(ca.NotAfter)
		if isValid && bytes.Equal(ca.RawSubject, cert.RawIssuer) && cert.CheckSignatureFrom(ca) == nil {
			return ca
		}
	}
	return nil
}
