// Package tlsconf builds TLS configurations from the directives tls-*: for client connections, for
// connections to other members, and for the link to a Redis server.
package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/redoubt-db/redoubt/conf"
)

// Clients returns the TLS configuration for accepting client connections.
func Clients(view *conf.View) (*tls.Config, error) {
	for _, name := range []string{"tls-cert-file", "tls-key-file"} {
		if view.String(name) == "" {
			return nil, fmt.Errorf("Failed to configure TLS: no %s is configured", name)
		}
	}
	cert, err := certificate(view, "tls-cert-file", "tls-key-file")
	if err != nil {
		return nil, fmt.Errorf("Failed to configure TLS: %w", err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{cert}}
	if config.ClientCAs, err = authorities(view); err == nil {
		config.MinVersion, config.MaxVersion, err = versions(view.String("tls-protocols"))
	}
	if err != nil {
		return nil, fmt.Errorf("Failed to configure TLS: %w", err)
	}
	config.SessionTicketsDisabled = !view.Bool("tls-session-caching")
	switch view.String("tls-auth-clients") {
	case "yes":
		config.ClientAuth = tls.RequireAndVerifyClientCert
	case "optional":
		config.ClientAuth = tls.VerifyClientCertIfGiven
	}
	return config, nil
}

// Members returns the TLS configuration for connections to other members.
func Members(view *conf.View) (*tls.Config, error) {
	cert, err := clientCertificate(view)
	if err != nil {
		return nil, err
	}
	pem, err := os.ReadFile(view.String("tls-ca-cert-file"))
	if err != nil {
		return nil, fmt.Errorf("tls-ca-cert-file: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, errors.New("tls-ca-cert-file holds no certificate")
	}
	return &tls.Config{Certificates: []tls.Certificate{cert}, RootCAs: pool, MinVersion: tls.VersionTLS12}, nil
}

// Source returns the TLS configuration for the connection to a Redis server. Like redis-server, it
// checks which authority signed the server's certificate, but not the host names in the
// certificate: certificates made for redis-server seldom contain host names.
func Source(view *conf.View) (*tls.Config, error) {
	pool, err := authorities(view)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(state tls.ConnectionState) error {
		o := x509.VerifyOptions{Roots: pool, Intermediates: x509.NewCertPool()}
		for _, cert := range state.PeerCertificates[1:] {
			o.Intermediates.AddCert(cert)
		}
		_, err := state.PeerCertificates[0].Verify(o)
		return err
	}}
	if view.String("tls-client-cert-file") != "" || view.String("tls-cert-file") != "" {
		cert, err := clientCertificate(view)
		if err != nil {
			return nil, err
		}
		config.Certificates = []tls.Certificate{cert}
	}
	config.MinVersion, config.MaxVersion, err = versions(view.String("tls-protocols"))
	return config, err
}

// Check returns an error if the certificate that this node presents as a TLS client cannot be used.
// It checks nothing if tls-cluster is off and no separate client certificate is configured.
func Check(view *conf.View) error {
	var err error
	switch {
	case view.Bool("tls-cluster"):
		_, err = Members(view)
	case view.String("tls-client-cert-file") != "" && view.String("tls-client-key-file") != "":
		_, err = clientCertificate(view)
	}
	return err
}

// clientCertificate returns the certificate that this node presents when it connects to another
// server: tls-client-cert-file, or tls-cert-file if the former is not set.
func clientCertificate(view *conf.View) (tls.Certificate, error) {
	if view.String("tls-client-cert-file") != "" {
		return certificate(view, "tls-client-cert-file", "tls-client-key-file")
	}
	return certificate(view, "tls-cert-file", "tls-key-file")
}

func certificate(view *conf.View, file, key string) (tls.Certificate, error) {
	cert, err := tls.LoadX509KeyPair(view.String(file), view.String(key))
	if err != nil {
		return cert, fmt.Errorf("tls-cert-file and tls-key-file: %w", err)
	}
	return cert, nil
}

// authorities returns the certificate authorities (CAs) that are trusted to sign the certificates
// of clients and of a Redis server. It returns an error if clients are asked for certificates and
// no CA is configured: no client certificate could be accepted. The pool is never nil without an
// error: for a nil pool, Go would trust the CAs of the operating system, and a certificate from any
// public CA would let a client in.
func authorities(view *conf.View) (*x509.CertPool, error) {
	var files []string
	if file := view.String("tls-ca-cert-file"); file != "" {
		files = append(files, file)
	}
	if dir := view.String("tls-ca-cert-dir"); dir != "" {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return nil, fmt.Errorf("tls-ca-cert-dir: %w", err)
		}
		for _, e := range entries {
			files = append(files, filepath.Join(dir, e.Name()))
		}
	}
	pool := x509.NewCertPool()
	for i, file := range files {
		pem, err := os.ReadFile(file)
		if named := i == 0 && file == view.String("tls-ca-cert-file"); named && err != nil {
			return nil, fmt.Errorf("tls-ca-cert-file: %w", err)
		} else if !pool.AppendCertsFromPEM(pem) && named {
			return nil, fmt.Errorf("tls-ca-cert-file: %s holds no certificate", file)
		}
	}
	if view.String("tls-auth-clients") != "no" && pool.Equal(x509.NewCertPool()) {
		return nil, errors.New("tls-auth-clients needs certificates of authorities: name them by tls-ca-cert-file or tls-ca-cert-dir, " +
			"or say tls-auth-clients no")
	}
	return pool, nil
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
