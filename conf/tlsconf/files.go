package tlsconf

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/pemfile"
)

// files is the content of the files that the directives name. It is read once for all
// configurations, so that they agree with each other.
type files struct {
	view       *conf.View
	named      map[string]file // by directive
	inCADir    []file
	caDirErr   error
	hash       [sha256.Size]byte // of the content: modification times would miss how Kubernetes updates a Secret
	incomplete error             // names a file that ends within a PEM block
}

type file struct {
	content []byte
	err     error
}

func readFiles(view *conf.View) *files {
	f, hash := &files{view: view, named: map[string]file{}}, sha256.New()
	read := func(path string) file {
		content, err := pemfile.Read(path)
		fmt.Fprintln(hash, len(content))
		hash.Write(content)
		if bytes.LastIndex(content, []byte("-----BEGIN")) > bytes.LastIndex(content, []byte("-----END")) {
			f.incomplete = fmt.Errorf("%s ends in the middle of a certificate or key", path)
		}
		return file{content, err}
	}
	for _, name := range []string{"tls-cert-file", "tls-key-file", "tls-client-cert-file", "tls-client-key-file", "tls-ca-cert-file"} {
		f.named[name] = read(view.String(name))
	}
	if dir := view.String("tls-ca-cert-dir"); dir != "" {
		var entries []os.DirEntry
		entries, f.caDirErr = os.ReadDir(dir)
		for _, e := range trustedEntries(entries) {
			f.inCADir = append(f.inCADir, read(filepath.Join(dir, e.Name())))
		}
	}
	hash.Sum(f.hash[:0])
	return f
}

// hashedName is the form of the names that "openssl rehash" gives to certificates: 9d66eef0.0.
var hashedName = regexp.MustCompile(`^[0-9a-f]{8}\.[0-9]+$`)

// trustedEntries returns the entries of tls-ca-cert-dir that count. OpenSSL finds only hashed
// names, so operators retire a CA by renaming its file or removing its link. A directory without
// such names, such as a mounted Secret, counts whole.
func trustedEntries(entries []os.DirEntry) []os.DirEntry {
	hashed := slices.DeleteFunc(slices.Clone(entries), func(e os.DirEntry) bool { return !hashedName.MatchString(e.Name()) })
	if len(hashed) == 0 {
		return entries
	}
	return hashed
}

func (f *files) has(directive string) bool { return f.view.String(directive) != "" }

func (f *files) serverCertificate() (tls.Certificate, error) {
	return f.keyPair("tls-cert-file", "tls-key-file")
}

// clientCertificate returns tls-client-cert-file, or tls-cert-file if the former is not set.
func (f *files) clientCertificate() (tls.Certificate, error) {
	if f.has("tls-client-cert-file") {
		return f.keyPair("tls-client-cert-file", "tls-client-key-file")
	}
	return f.serverCertificate()
}

func (f *files) keyPair(certDirective, keyDirective string) (pair tls.Certificate, err error) {
	cert, key := f.named[certDirective], f.named[keyDirective]
	if err = cmp.Or(cert.err, key.err); err == nil {
		pair, err = pemfile.KeyPair(cert.content, key.content, certificatesIn(append([]file{f.named["tls-ca-cert-file"]}, f.inCADir...)))
	}
	if err != nil {
		return pair, fmt.Errorf("%s and %s: %w", certDirective, keyDirective, err)
	}
	return pair, nil
}

// memberAuthorities returns the certificate authorities (CAs) of tls-ca-cert-file. Members do not
// trust tls-ca-cert-dir among themselves, since it may have the CAs of mere clients.
func (f *files) memberAuthorities() (*x509.CertPool, error) {
	ca, pool := f.named["tls-ca-cert-file"], x509.NewCertPool()
	if err := cmp.Or(ca.err, pemfile.CheckCertificates(ca.content)); err != nil {
		return nil, fmt.Errorf("tls-ca-cert-file: %w", err)
	}
	if !pool.AppendCertsFromPEM(ca.content) {
		return nil, fmt.Errorf("tls-ca-cert-file: %s holds no certificate", f.view.String("tls-ca-cert-file"))
	}
	return pool, nil
}

// authorities returns the CAs that are trusted to sign the certificates of clients and of a Redis
// server. It returns an error if clients are asked for certificates and no CA is configured: no
// client certificate could be accepted. The pool is never nil without an error: for a nil pool, Go
// would trust the CAs of the operating system, and a certificate from any public CA would let a
// client in.
func (f *files) authorities() (pool *x509.CertPool, err error) {
	if f.caDirErr != nil {
		return nil, fmt.Errorf("tls-ca-cert-dir: %w", f.caDirErr)
	}
	if pool = x509.NewCertPool(); f.has("tls-ca-cert-file") {
		if pool, err = f.memberAuthorities(); err != nil {
			return nil, err
		}
	}
	for _, ca := range f.inCADir {
		pool.AppendCertsFromPEM(ca.content)
	}
	if f.view.String("tls-auth-clients") != "no" && pool.Equal(x509.NewCertPool()) {
		for _, ca := range f.inCADir {
			if err := pemfile.CheckCertificates(ca.content); err != nil {
				return nil, fmt.Errorf("tls-ca-cert-dir: %w", err)
			}
		}
		return nil, errors.New("tls-auth-clients needs certificates of authorities: name them by tls-ca-cert-file or tls-ca-cert-dir, " +
			"or say tls-auth-clients no")
	}
	return pool, nil
}
