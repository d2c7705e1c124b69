package setup

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"
)

const (
	day = 24 * time.Hour

	authorityLifetime   = 20 * 365 * day
	certificateLifetime = 820 * day // macOS refuses more than 825 days
	clockSkewMax        = day       // by which certificates begin early

	commonNameMax = 64 // bytes, by RFC 5280
)

// authority signs the certificates of the members.
type authority struct {
	cert     *x509.Certificate
	certText []byte
	key      crypto.PrivateKey
}

// newKey makes an ECDSA key, with which a handshake costs a server much less than with RSA.
func newKey() (key crypto.Signer, text []byte, err error) {
	if key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
		return nil, nil, err
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(key)
	return key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encoded}), err
}

func readKey(path string) (crypto.Signer, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if block, _ := pem.Decode(text); block != nil {
		key, _ := x509.ParsePKCS8PrivateKey(block.Bytes)
		if signer, ok := key.(crypto.Signer); ok {
			return signer, nil
		}
	}
	return nil, fmt.Errorf("%s has no private key in PKCS #8; delete it to get a new one", path)
}

func newAuthority(key crypto.Signer, now time.Time) (a authority, err error) {
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "Redoubt group " + rand.Text()[:8]}, // clients may trust several groups
		NotBefore: now.Add(-clockSkewMax), NotAfter: now.Add(authorityLifetime),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	encoded, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return a, err
	}
	cert, err := x509.ParseCertificate(encoded)
	return authority{cert: cert, certText: certificateText(encoded), key: key}, err
}

// readAuthority finds the certificate of a key. The file has two while the authority is replaced.
func readAuthority(certPath, keyPath string) (authority, error) {
	text, certErr := os.ReadFile(certPath)
	keyText, err := os.ReadFile(keyPath)
	if err = cmp.Or(certErr, err); err == nil {
		err = errors.New("there is no certificate")
		for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
			var pair tls.Certificate
			if pair, err = tls.X509KeyPair(pem.EncodeToMemory(block), keyText); err == nil {
				return authority{cert: pair.Leaf, certText: text, key: pair.PrivateKey}, nil
			}
		}
	}
	return authority{}, fmt.Errorf("the group's %s and %s are needed: %w", caCertFile, filepath.Base(keyPath), err)
}

// normalPEM returns the blocks of a file as this package writes them, whatever an editor has done
// to the ends of its lines.
func normalPEM(text []byte) (blocks []byte) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		blocks = append(blocks, pem.EncodeToMemory(block)...)
	}
	return blocks
}

// issue makes a certificate for these addresses and names. Members also use it as clients.
func (a *authority) issue(key crypto.Signer, hosts []string, now time.Time) ([]byte, error) {
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: hosts[0][:min(len(hosts[0]), commonNameMax)]},
		NotBefore: now.Add(-clockSkewMax), NotAfter: now.Add(certificateLifetime),
		BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		if address := net.ParseIP(host); address != nil {
			template.IPAddresses = append(template.IPAddresses, address)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	encoded, err := x509.CreateCertificate(rand.Reader, template, a.cert, key.Public(), a.key)
	return certificateText(encoded), err
}

func certificateText(encoded []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: encoded})
}
