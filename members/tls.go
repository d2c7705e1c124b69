package members

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
)

// ClientPort returns the client port to which other members connect: tls-port if tls-cluster is
// set.
func ClientPort(view *conf.View) int64 {
	if view.Bool("tls-cluster") {
		return view.Int("tls-port")
	}
	return view.Int("port")
}

// PlainPort returns the port for clients without TLS if the members know this node by the port for
// TLS, else 0.
func (g *Group) PlainPort() int {
	if view := g.Conf.View(); view.Bool("tls-cluster") {
		return int(view.Int("port"))
	}
	return 0
}

// RaftTLS returns the certificates of the Raft transport, or nil without tls-cluster.
func (g *Group) RaftTLS() *replica.TLS {
	if !g.Conf.Bool("tls-cluster") {
		return nil
	}
	return &replica.TLS{Accept: g.TLS.RaftPort, Watch: g.TLS.WatchMember,
		Dial: func(host string) *tls.Config { return g.locals.adaptTLS(g.TLS.ToRaftPort(host)) }}
}

// watchedConn is a connection to a client port that is closed when its certificate loses its trust.
type watchedConn struct {
	*tls.Conn
	stopWatching func()
}

func (g *Group) watchTrust(secure *tls.Conn) net.Conn {
	return watchedConn{secure, g.TLS.WatchMember(secure.ConnectionState(), func() { secure.NetConn().Close() })}
}

func (c watchedConn) Close() error {
	c.stopWatching()
	return c.Conn.Close()
}

// CertificateKeys returns the fingerprints of the keys that a member has last reported.
func (g *Group) CertificateKeys(node uint64) []string {
	if node != g.replica.ID() {
		h, _ := g.LastStatus(node)
		return h.CertificateKeys
	}
	if !g.Conf.Bool("tls-cluster") {
		return nil
	}
	return g.TLS.OwnKeys()
}

// adaptTLS lets a local member at the host of a connection present a certificate without that host.
func (l *localMembers) adaptTLS(config *tls.Config) *tls.Config {
	if l.g.Running() && slices.ContainsFunc(l.g.machine.Members(), func(m sm.Member) bool {
		return nodeid.IsLocal(m.NodeID) &&
			slices.Contains(Addresses{RaftAddress: m.RaftAddress, ClientAddress: m.ClientAddress}.Hosts(), config.ServerName)
	}) {
		l.g.TLS.AcceptAllowedNames(config)
	}
	return config
}

// warnAboutTLS warns about a certificate that other members would refuse, since their refusal does
// not say why.
func (g *Group) warnAboutTLS() {
	view := g.Conf.View()
	if !view.Bool("tls-cluster") {
		return
	}
	if err := g.TLS.MemberProblem(g.OwnAddresses.Hosts()); err != nil {
		g.Log.Warn("Other members will refuse this node's certificate: "+err.Error(), "tls-cert-file", view.String("tls-cert-file"))
	}
}

// isCertificateError reports whether a connection failed because one side did not accept the
// other's certificate.
func isCertificateError(err error) bool {
	var refused *tls.CertificateVerificationError
	var alert tls.AlertError
	var host x509.HostnameError
	return errors.As(err, &refused) || errors.As(err, &alert) || errors.As(err, &host)
}
