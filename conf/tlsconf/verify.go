package tlsconf

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"
)

// Members keep their connections for months, so they would refuse a bad certificate only when a
// failover needs a new one. A node therefore verifies its own certificates as the others will.
//
// It has to go by its own CAs and allowed names, which may differ from theirs. So a check counts
// against new files only if earlier files have passed it.

// Peers describes the nodes that verify this node's certificates. The zero value means none.
type Peers struct {
	Hosts         []string // at which they reach this node
	AreOnlyShards bool     // so this node calls no Raft port
}

// memberErrors has the result of each check. All are nil without peers, or without tls-cluster.
type memberErrors [5]error

func (l *loadedConfig) verifyAsMember(peers Peers, now time.Time) memberErrors {
	m := l.members
	if m == nil || len(peers.Hosts) == 0 {
		return memberErrors{}
	}
	server, atRaftPort := m.raftPort.Certificates[0], m.raftCertificate()
	var hostErr error
	for _, host := range peers.Hosts {
		if m.isLocal && m.hasAllowedName(m.raftPort.Certificates[0].Leaf) { // see AcceptAllowedNames
			break
		}
		hostErr = cmp.Or(hostErr, server.Leaf.VerifyHostname(host))
	}
	clientErr := m.clientErr
	if clientErr == nil && l.clients.ClientAuth != tls.NoClientCert {
		clientErr = verifyOwn(m.client, l.clients.ClientCAs, x509.ExtKeyUsageClientAuth, now)
	}
	var raftErr, nameErr error
	if !peers.AreOnlyShards {
		raftErr, nameErr = verifyOwn(atRaftPort, m.authorities, x509.ExtKeyUsageClientAuth, now), m.checkName(atRaftPort.Leaf)
	}
	return memberErrors{hostErr, verifyOwn(server, m.authorities, x509.ExtKeyUsageServerAuth, now), raftErr, nameErr, clientErr}
}

func verifyOwn(cert tls.Certificate, roots *x509.CertPool, usage x509.ExtKeyUsage, now time.Time) error {
	switch {
	case hasUsage(cert.Leaf, usage):
		return verifyChain(parseCertificates(cert.Certificate), roots, usage, now)
	case usage == x509.ExtKeyUsageClientAuth:
		return errors.New("its extended key usage lacks clientAuth, and tls-client-cert-file names no certificate that has it")
	}
	return errors.New("its extended key usage lacks serverAuth")
}

// firstNew returns the error of a check that has passed before, or nil.
func (e memberErrors) firstNew(before memberErrors) error {
	for i, err := range e {
		if err != nil && before[i] == nil {
			return fmt.Errorf("other members would refuse this node's certificate: %w", err)
		}
	}
	return nil
}

// MemberProblem says why other members may refuse the certificates of this node, which they reach
// at hosts. It returns nil if it finds no reason.
func (c *ActiveConfig) MemberProblem(hosts []string) error {
	errs := c.active.Load().verifyAsMember(Peers{Hosts: hosts}, time.Now())
	return cmp.Or(errs[:]...)
}

// NewMemberProblem is MemberProblem for what has changed since startup, for example by CONFIG SET.
func (c *ActiveConfig) NewMemberProblem(peers Peers) error {
	active := c.active.Load()
	if active == c.atStartup {
		return nil
	}
	return active.verifyAsMember(peers, time.Now()).firstNew(c.atStartup.verifyAsMember(peers, c.startedAt))
}
