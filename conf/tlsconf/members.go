package tlsconf

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/conf"
)

// With tls-cluster, members use TLS between themselves: on Raft's port, and for their requests to
// the client port. Both sides present a certificate signed by tls-ca-cert-file.

// memberConfig is what a node needs for tls-cluster.
type memberConfig struct {
	raftPort     *tls.Config
	authorities  *x509.CertPool
	allowedNames []string        // tls-cluster-allowed-names
	isLocal      bool            // join-as local
	client       tls.Certificate // valid unless clientErr is set
	clientErr    error
}

// forMembers takes the certificate and the TLS versions from the result of forClients.
func (f *files) forMembers(clients *tls.Config) (*memberConfig, error) {
	pool, err := f.memberAuthorities()
	if err != nil {
		return nil, err
	}
	m := &memberConfig{authorities: pool, allowedNames: strings.Fields(f.view.String("tls-cluster-allowed-names"))}
	m.isLocal = f.view.String("join-as") == "local"
	m.client, m.clientErr = f.clientCertificate()
	m.raftPort = &tls.Config{
		Certificates: clients.Certificates, MinVersion: clients.MinVersion, MaxVersion: clients.MaxVersion,
		ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert, SessionTicketsDisabled: true,
	}
	return m, nil
}

// OpenForTool is Open for a program that calls nothing but ToClientPort. It needs neither tls-port
// nor the server's certificate.
func OpenForTool(view *conf.View) (*ActiveConfig, error) {
	if !view.Bool("tls-cluster") {
		return newActiveConfig(&loadedConfig{}), nil
	}
	f := readFiles(view)
	pool, caErr := f.memberAuthorities()
	cert, err := f.clientCertificate()
	revoked, keysErr := ParseFingerprints(strings.Fields(view.String("tls-revoked-keys")))
	l := &loadedConfig{members: &memberConfig{authorities: pool, client: cert}, revokedKeys: revoked}
	return newActiveConfig(l), cmp.Or(err, caErr, keysErr)
}

// checkName returns an error that lists the certificate's names, unless one of them is allowed.
func (m *memberConfig) checkName(cert *x509.Certificate) error {
	isOwn := func(name string) bool { return cert.VerifyHostname(name) == nil || cert.Subject.CommonName == name }
	if len(m.allowedNames) == 0 || slices.ContainsFunc(m.allowedNames, isOwn) {
		return nil
	}
	own := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		own = append(own, ip.String())
	}
	return fmt.Errorf("the certificate is of %q (%s), none of which tls-cluster-allowed-names has",
		cert.Subject.CommonName, strings.Join(own, ", "))
}

// dialer offers both versions of TLS, and leaves the choice to the tls-protocols of the member that
// accepts. So the directive can be changed one member at a time.
func (c *ActiveConfig) dialer(m *memberConfig, cert tls.Certificate, host string) *tls.Config {
	return &tls.Config{ServerName: host, Certificates: []tls.Certificate{cert}, RootCAs: m.authorities, MinVersion: tls.VersionTLS12,
		VerifyPeerCertificate: c.refuseRevokedServer}
}

// raftCertificate returns the certificate to present at another member's Raft port: the server's,
// unless only the client certificate can be accepted there. This node judges that by its own rules.
//
// Preferring the client certificate would cut off members that work with releases up to 0.7.0,
// which always present the server's. A node cannot know which names the others allow.
func (m *memberConfig) raftCertificate() tls.Certificate {
	isAccepted := func(cert tls.Certificate) bool {
		return m.checkName(cert.Leaf) == nil && verifyOwn(cert, m.authorities, x509.ExtKeyUsageClientAuth, time.Now()) == nil
	}
	server := m.raftPort.Certificates[0]
	if m.clientErr == nil && !isAccepted(server) && (isAccepted(m.client) || !hasUsage(server.Leaf, x509.ExtKeyUsageClientAuth)) {
		return m.client
	}
	return server
}

func hasUsage(cert *x509.Certificate, usage x509.ExtKeyUsage) bool {
	return len(cert.ExtKeyUsage) == 0 || slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageAny) || slices.Contains(cert.ExtKeyUsage, usage)
}

// The following methods need tls-cluster.

// RaftPort returns the configuration for a connection that Raft's port has accepted. The caller
// must not change it.
func (c *ActiveConfig) RaftPort() *tls.Config { return c.active.Load().members.raftPort }

// ToRaftPort returns a new configuration for a connection to the Raft port of a host.
func (c *ActiveConfig) ToRaftPort(host string) *tls.Config {
	m := c.active.Load().members
	return c.dialer(m, m.raftCertificate(), host)
}

// ToClientPort returns the configuration for a connection to the client port of a member or of
// another shard. If a lookup of name has led to the host, a certificate for either is accepted.
// Otherwise name is "".
func (c *ActiveConfig) ToClientPort(host, name string) (*tls.Config, error) {
	m := c.active.Load().members
	if m.clientErr != nil {
		return nil, m.clientErr
	}
	config := c.dialer(m, m.client, cmp.Or(name, host))
	if verifyOwn(m.client, m.authorities, x509.ExtKeyUsageClientAuth, time.Now()) == nil { // a port that asks for none admits the rest
		config.NextProtos = []string{memberProtocol}
	}
	if name != "" {
		config.InsecureSkipVerify = true // Go verifies only one name
		config.VerifyConnection = func(state tls.ConnectionState) error { return m.verifyServer(state.PeerCertificates, host, name) }
	}
	return config, nil
}

// AcceptAllowedNames changes a result of ToRaftPort or ToClientPort for a local member. Such a
// machine gets its address when it starts, so its certificate may instead have one of the names
// that open the Raft port.
func (c *ActiveConfig) AcceptAllowedNames(config *tls.Config) {
	m, host := c.active.Load().members, config.ServerName
	config.InsecureSkipVerify = true // Go verifies only one name
	config.VerifyConnection = func(state tls.ConnectionState) error {
		chain := state.PeerCertificates
		if m.hasAllowedName(chain[0]) && verifyChain(chain, m.authorities, x509.ExtKeyUsageServerAuth, time.Now()) == nil {
			return nil
		}
		return m.verifyServer(chain, host, host)
	}
}

func (m *memberConfig) hasAllowedName(cert *x509.Certificate) bool {
	return len(m.allowedNames) > 0 && m.checkName(cert) == nil
}

func (m *memberConfig) verifyServer(chain []*x509.Certificate, host, name string) error {
	err := verifyChain(chain, m.authorities, x509.ExtKeyUsageServerAuth, time.Now())
	if err == nil && chain[0].VerifyHostname(host) != nil {
		err = chain[0].VerifyHostname(name)
	}
	if err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}
