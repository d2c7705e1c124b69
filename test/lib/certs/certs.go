// Package certs makes certificates for tests.
package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"
)

const validity = time.Hour // of a certificate, before and after now

// Authority signs certificates.
type Authority struct {
	File string // its own certificate
	Pool *x509.CertPool

	key  *ecdsa.PrivateKey
	cert *x509.Certificate
}

// Identity is a certificate and its key.
type Identity struct {
	CertFile, KeyFile string
	Pair              tls.Certificate
	By                *Authority

	usages     []x509.ExtKeyUsage
	commonName string
}

// NewAuthority returns a new authority, which no other certificate names.
func NewAuthority(t testing.TB) *Authority {
	t.Helper()
	return new(Authority).NewIntermediate(t, "authority of a test")
}

// NewIntermediate returns an authority whose certificate a has signed.
func (a *Authority) NewIntermediate(t testing.TB, name string) *Authority {
	t.Helper()
	child := &Authority{File: filepath.Join(t.TempDir(), "ca.pem"), Pool: x509.NewCertPool()}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
		Subject: pkix.Name{CommonName: name}, // OpenSSL takes a certificate for its own issuer if neither has a name
	}
	var der []byte
	child.key, der = a.sign(t, template)
	var err error
	if child.cert, err = x509.ParseCertificate(der); err != nil {
		t.Fatal(err)
	}
	child.Pool.AddCert(child.cert)
	writePEM(t, child.File, "CERTIFICATE", der)
	return child
}

// sign makes a certificate. It has a new key, or the authority's new key if it is the authority's
// own certificate.
func (a *Authority) sign(t testing.TB, template *x509.Certificate) (*ecdsa.PrivateKey, []byte) {
	t.Helper()
	template.NotBefore, template.NotAfter = time.Now().Add(-validity), time.Now().Add(validity)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	parent, signer := a.cert, a.key
	if parent == nil {
		parent, signer = template, key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, &key.PublicKey, signer)
	if err != nil {
		t.Fatal(err)
	}
	return key, der
}

// Issue makes a certificate for an address, and for localhost, in files of its own. Without
// usages it is good for a server and for a client.
func (a *Authority) Issue(t testing.TB, ip string, usages ...x509.ExtKeyUsage) *Identity {
	t.Helper()
	if usages == nil {
		usages = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	}
	dir := t.TempDir()
	id := &Identity{CertFile: filepath.Join(dir, "cert.pem"), KeyFile: filepath.Join(dir, "key.pem"), By: a, usages: usages}
	id.Renew(t, a, ip)
	return id
}

// IssueClient returns a client's certificate with these common names and URIs.
func (a *Authority) IssueClient(t testing.TB, commonNames []string, uris ...string) tls.Certificate {
	t.Helper()
	template := &x509.Certificate{SerialNumber: big.NewInt(3), KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	for _, name := range commonNames {
		field := pkix.AttributeTypeAndValue{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: name}
		template.Subject.ExtraNames = append(template.Subject.ExtraNames, field)
	}
	for _, text := range uris {
		uri, err := url.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		template.URIs = append(template.URIs, uri)
	}
	key, der := a.sign(t, template)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// IssueNamed is Issue for a certificate with a common name.
func (a *Authority) IssueNamed(t testing.TB, ip, commonName string) *Identity {
	t.Helper()
	id := a.Issue(t, ip)
	id.commonName = commonName
	id.Renew(t, a, ip)
	return id
}

// Renew puts another certificate, by any authority, into the files.
func (id *Identity) Renew(t testing.TB, by *Authority, ip string) {
	t.Helper()
	key, der := by.sign(t, &x509.Certificate{SerialNumber: big.NewInt(2), DNSNames: []string{"localhost"}, IPAddresses: []net.IP{
		net.ParseIP(ip),
	},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: id.usages, Subject: pkix.Name{CommonName: id.commonName}})
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	writePEM(t, id.CertFile, "CERTIFICATE", der)
	writePEM(t, id.KeyFile, "PRIVATE KEY", keyDER)
	id.By, id.Pair = by, tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

func writePEM(t testing.TB, file, kind string, der []byte) {
	t.Helper()
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
}
