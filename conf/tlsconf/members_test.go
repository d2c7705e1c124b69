package tlsconf

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/test/lib/certs"
)

const host = "127.0.0.1"

// node has files of its own, which install replaces.
type node struct {
	*ActiveConfig
	view *conf.View
}

func newNode(t *testing.T, ca *certs.Authority, options ...string) node {
	dir := t.TempDir()
	options = append(options, "--tls-cluster", "yes", "--tls-port", "1", "--tls-ca-cert-file", ca.File,
		"--tls-cert-file", filepath.Join(dir, "cert"), "--tls-key-file", filepath.Join(dir, "key"))
	set, _, err := conf.Load(options, nil)
	if err != nil {
		t.Fatal(err)
	}
	n := node{view: set.View()}
	n.install(t, ca.Issue(t, host))
	if n.ActiveConfig, err = Open(n.view); err != nil {
		t.Fatal(err)
	}
	return n
}

// install saves the files as an editor on Windows does.
func (n node) install(t *testing.T, id *certs.Identity) {
	for directive, from := range map[string]string{"tls-cert-file": id.CertFile, "tls-key-file": id.KeyFile} {
		text, err := os.ReadFile(from)
		if err := cmp.Or(err, os.WriteFile(n.view.String(directive), append([]byte("\ufeff"), text...), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

// handshake returns the error of either side.
func handshake(client, server *tls.Config) error {
	l, err := net.Listen("tcp", host+":0")
	if err != nil {
		return err
	}
	defer l.Close()
	accepted := make(chan error, 1)
	go func() {
		conn, err := l.Accept()
		if err == nil {
			defer conn.Close()
			err = tls.Server(conn, server).Handshake()
		}
		accepted <- err
	}()
	conn, err := tls.Dial("tcp", l.Addr().String(), client)
	if err != nil {
		return err
	}
	defer conn.Close()
	return <-accepted
}

func connect(from, to node) error {
	config, err := from.ToClientPort(host, "")
	if err != nil {
		return err
	}
	return cmp.Or(handshake(config, to.Config()), handshake(from.ToRaftPort(host), to.RaftPort()))
}

// TestRenewalIsCheckedAsMembersDo compares a node's own checks with real handshakes.
func TestRenewalIsCheckedAsMembersDo(t *testing.T) {
	ca, peers := certs.NewAuthority(t), Peers{Hosts: []string{host}}
	client := ca.Issue(t, "127.0.0.3", x509.ExtKeyUsageClientAuth)
	withClient := []string{"--tls-client-cert-file", client.CertFile, "--tls-client-key-file", client.KeyFile}
	renewals := map[string]*certs.Identity{
		"a good one": ca.Issue(t, host), "any usage": ca.Issue(t, host, x509.ExtKeyUsageAny), "another host": ca.Issue(t, "127.0.0.2"),
		"no clientAuth": ca.Issue(t, host, x509.ExtKeyUsageServerAuth), "no serverAuth": ca.Issue(t, host, x509.ExtKeyUsageClientAuth),
		"another CA": certs.NewAuthority(t).Issue(t, host),
	}
	withNames := append([]string{"--tls-cluster-allowed-names", host}, withClient...)
	for _, options := range [][]string{nil, {"--tls-auth-clients", "no"}, withClient, withNames} {
		other := newNode(t, ca, options...)
		for name, id := range renewals {
			what := fmt.Sprint(name, " with ", options)
			n := newNode(t, ca, options...)
			n.install(t, id)
			_, reloadErr := n.Reload(peers)
			if err := cmp.Or(connect(n, other), connect(other, n)); err != nil {
				t.Errorf("%s: after the renewal: %v", what, err)
			}
			if err := n.Prepare(n.view); err != nil {
				t.Fatalf("%s: CONFIG SET: %v", what, err)
			}
			n.Use()
			refusal := cmp.Or(connect(n, other), connect(other, n))
			problems := map[string]error{"reload": reloadErr, "alarm": n.NewMemberProblem(peers), "log": n.MemberProblem(peers.Hosts)}
			for by, err := range problems {
				if (err != nil) != (refusal != nil) {
					t.Errorf("%s: the %s says %v, and the handshakes %v", what, by, err, refusal)
				}
			}
		}
	}
}

// Clients may well accept the renewal, since they often know the node by another name.
func TestExpiredCertificateGivesWayToARefusedRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, peers := certs.NewAuthority(t), Peers{Hosts: []string{host}}
		n := newNode(t, ca)
		<-time.After(time.Minute)
		n.install(t, ca.Issue(t, "127.0.0.2"))
		if isReloaded, _ := n.Reload(peers); isReloaded {
			t.Fatal("a certificate for another host has replaced a valid one")
		}
		<-time.After(time.Until(n.Expiries()[0].NotAfter) + time.Second)
		if isReloaded, err := n.Reload(peers); !isReloaded || n.NewMemberProblem(peers) == nil {
			t.Errorf("reload: %v; alarm: %v", err, n.NewMemberProblem(peers))
		}
	})
}

func TestUnneededExpiredCertificateAdmitsNoRefusedRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		expired, readErr := os.ReadFile(certs.NewAuthority(t).File)
		<-time.After(24 * time.Hour)
		ca, peers := certs.NewAuthority(t), Peers{Hosts: []string{host}}
		n := newNode(t, ca)
		file := n.view.String("tls-cert-file")
		own, err := os.ReadFile(file)
		if err := cmp.Or(readErr, err, os.WriteFile(file, append(own, expired...), 0o600)); err != nil {
			t.Fatal(err)
		}
		if isReloaded, err := n.Reload(peers); !isReloaded {
			t.Fatal(err)
		}
		n.install(t, ca.Issue(t, host, x509.ExtKeyUsageServerAuth))
		if isReloaded, _ := n.Reload(peers); isReloaded {
			t.Error("a certificate without clientAuth has replaced a valid one")
		}
	})
}

// A node's own CAs and names need not cover itself.
func TestRenewalPassesChecksThatNeverDid(t *testing.T) {
	n := newNode(t, certs.NewAuthority(t), "--tls-cluster-allowed-names", "127.0.0.2")
	own, peers := certs.NewAuthority(t), Peers{Hosts: []string{host}}
	n.install(t, own.Issue(t, host))
	active, err := Open(n.view)
	if err != nil {
		t.Fatal(err)
	}
	n.install(t, own.Issue(t, host))
	if isReloaded, err := active.Reload(peers); !isReloaded || active.NewMemberProblem(peers) != nil {
		t.Errorf("reload: %v; alarm: %v", err, active.NewMemberProblem(peers))
	}
}

func TestCertificateForTheNameOrItsAddress(t *testing.T) {
	ca := certs.NewAuthority(t)
	n, stranger := newNode(t, ca), newNode(t, certs.NewAuthority(t), "--tls-auth-clients", "no")
	for _, c := range []struct {
		to         node
		host, name string
		isAccepted bool
	}{
		{n, "127.0.0.2", "localhost", true}, {n, host, "cache.test", true}, {n, "127.0.0.2", "cache.test", false},
		{n, "127.0.0.2", "", false}, {stranger, host, "localhost", false},
	} {
		config, _ := n.ToClientPort(c.host, c.name)
		if err := handshake(config, c.to.Config()); (err == nil) != c.isAccepted {
			t.Errorf("%s as %q: %v", c.host, c.name, err)
		}
	}
}

func TestShardOfOneMemberIsNotCheckedForRaftPorts(t *testing.T) {
	ca := certs.NewAuthority(t)
	for authClients, isUsable := range map[string]bool{"no": true, "yes": false} {
		n := newNode(t, ca, "--tls-auth-clients", authClients)
		n.install(t, ca.Issue(t, host, x509.ExtKeyUsageServerAuth))
		if isReloaded, err := n.Reload(Peers{Hosts: []string{host}, AreOnlyShards: true}); isReloaded != isUsable {
			t.Errorf("with tls-auth-clients %s, reloaded is %t: %v", authClients, isReloaded, err)
		}
	}
}
