package members

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/conf/tlsconf"
	"github.com/redoubt-db/redoubt/replica"
)

// With tls-cluster, members use TLS between themselves: on Raft's port, and for their requests to
// the client port. Both sides present a certificate signed by tls-ca-cert-file.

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

// raftTLS names the files of the Raft transport. It returns nil without tls-cluster.
func raftTLS(view *conf.View) (*replica.TLSFiles, error) {
	if !view.Bool("tls-cluster") {
		return nil, nil
	}
	files := &replica.TLSFiles{
		CAFile: view.String("tls-ca-cert-file"), CertFile: view.String("tls-cert-file"), KeyFile: view.String("tls-key-file"),
	}
	if view.Int("tls-port") == 0 || files.CAFile == "" || files.CertFile == "" || files.KeyFile == "" {
		return nil,
			errors.New("tls-cluster needs tls-port, tls-cert-file, tls-key-file and tls-ca-cert-file: members show each other certificates")
	}
	files.AllowedNames = strings.Fields(view.String("tls-cluster-allowed-names"))
	return files, nil
}

// warnAboutTLS warns about a certificate that other members would refuse, since their refusal does
// not say why. It also warns if clients could impersonate members.
func (g *Group) warnAboutTLS() {
	files := g.OwnAddresses.TLS
	if files == nil {
		return
	}
	pair, err := tls.LoadX509KeyPair(files.CertFile, files.KeyFile)
	if err != nil {
		return // startup fails with that error elsewhere
	}
	host, _, _ := net.SplitHostPort(g.OwnAddresses.RaftAddress)
	if problem := certificateProblem(pair.Leaf, host); problem != "" {
		g.Log.Warn("Other members will refuse this node's certificate: "+problem, "tls-cert-file", files.CertFile)
	}
	if len(files.AllowedNames) == 0 && g.Conf.String("tls-auth-clients") != "no" {
		g.Log.Warn("Clients have certificates of the authority that the Raft port trusts, so they could speak as members: set " +
			"tls-cluster-allowed-names to the names of the members")
	}
}

// certificateProblem describes what a member's certificate lacks. It has to name the host at which
// others reach the member, and it needs both key usages, since members connect to each other.
func certificateProblem(cert *x509.Certificate, host string) string {
	if err := cert.VerifyHostname(host); err != nil {
		return err.Error()
	}
	has := func(usage x509.ExtKeyUsage) bool {
		return len(cert.ExtKeyUsage) == 0 || slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageAny) ||
			slices.Contains(cert.ExtKeyUsage, usage)
	}
	switch {
	case !has(x509.ExtKeyUsageClientAuth):
		return "its extended key usage lacks clientAuth"
	case !has(x509.ExtKeyUsageServerAuth):
		return "its extended key usage lacks serverAuth"
	}
	return ""
}

// isCertificateError reports whether a connection failed because one side did not accept the
// other's certificate.
func isCertificateError(err error) bool {
	var refused *tls.CertificateVerificationError
	var alert tls.AlertError
	var host x509.HostnameError
	return errors.As(err, &refused) || errors.As(err, &alert) || errors.As(err, &host)
}

// tlsTo returns the settings for a connection to the member at an address. They are nil without
// tls-cluster.
func tlsTo(view *conf.View, address string) (*tls.Config, error) {
	if !view.Bool("tls-cluster") {
		return nil, nil
	}
	config, err := tlsconf.Members(view)
	if err == nil {
		config.ServerName, _, err = net.SplitHostPort(address)
	}
	return config, err
}
