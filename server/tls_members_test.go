package server

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/conf/tlsconf"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// memberOptions makes the files of a member at 127.0.0.1, and the options that name them.
func memberOptions(t *testing.T, ca *certs.Authority) (options []string) {
	t.Helper()
	id := ca.Issue(t, "127.0.0.1")
	return []string{"--tls-cluster", "yes", "--tls-ca-cert-file", ca.File, "--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile}
}

// nodeWith connects to others as a node with these options does.
func nodeWith(t *testing.T, options ...string) *members.Group {
	t.Helper()
	if len(options) > 0 {
		options = append(options, "--tls-port", "1") // never opened
	}
	set, _, err := conf.Load(options, strings.NewReader(""))
	if err != nil {
		t.Fatal(err)
	}
	certificates, err := tlsconf.Open(set.View())
	if err != nil {
		t.Fatal(err)
	}
	return members.New(members.Options{Conf: set, TLS: certificates, MemberPassword: func() string { return "" }})
}

// TestMembersOverTLS forms three nodes that offer nothing but TLS, and refuses a node without a
// certificate of theirs.
func TestMembersOverTLS(t *testing.T) {
	t.Parallel()
	ca := certs.NewAuthority(t)
	var nodes []*groupNode
	for i := range 3 {
		n := newGroupNode(t)
		options := append(memberOptions(t, ca), "--port", "0", "--tls-port", strconv.Itoa(n.port))
		if nodes = append(nodes, n); i > 0 {
			options = append(options, "--join", nodes[0].addr())
		}
		n.open(t, options...)
		if t.Failed() {
			t.FailNow()
		}
		t.Cleanup(func() { n.Close() })
	}
	ours := nodeWith(t, memberOptions(t, ca)...)
	serveOverTLS(t, ours, nodes)
	n := nodes[0]
	for what, other := range map[string]*members.Group{
		"without TLS": nodeWith(t), "with another's certificate": nodeWith(t, memberOptions(t, certs.NewAuthority(t))...),
	} {
		c, err := other.Dial(t.Context(), n.addr())
		if err == nil {
			_, err = c.Do(time.Second, "RAFT", "HELLO")
			c.Close()
		}
		if err == nil {
			t.Errorf("a node %s was answered", what)
		}
	}
	strange := nodeWith(t, memberOptions(t, certs.NewAuthority(t))...).TLS.ToRaftPort(loopbackIP)
	for what, config := range map[string]*tls.Config{"none": {}, "another's": strange} {
		config.InsecureSkipVerify = true
		if _, works := n.dialAsMember(t, config); works {
			t.Errorf("the Raft transport takes a certificate of %s", what)
		}
	}
	if _, works := n.dialAsMember(t, ours.TLS.ToRaftPort(loopbackIP)); !works {
		t.Error("the Raft transport refuses a member")
	}
}

// serveOverTLS has a group of three vote, and each of them serve a client with a certificate.
func serveOverTLS(t *testing.T, ours *members.Group, nodes []*groupNode) {
	t.Helper()
	process.Await(t, "three voters", func() bool { return len(nodes[0].replica.Membership().Voters) == 3 })
	for i, line := range []string{"SET k v", "GET k", "GET k"} {
		c, err := ours.Dial(t.Context(), nodes[i].addr())
		if err != nil {
			t.Fatal(err)
		}
		if r, err := c.Do(talk.Timeout, strings.Fields(line)...); err != nil || r.Text != []string{"OK", "v", "v"}[i] {
			t.Errorf("node %d: %s = %v, %v", i, line, r, err)
		}
		c.Close()
	}
}

// TestInitialClusterOverTLS starts three nodes at once with the same options: they wait for each
// other on their TLS ports.
func TestInitialClusterOverTLS(t *testing.T) {
	t.Parallel()
	for _, plain := range []bool{false, true} {
		t.Run(map[bool]string{false: "alone", true: "beside plain ports"}[plain], func(t *testing.T) {
			ca := certs.NewAuthority(t)
			var nodes []*groupNode
			var all []string
			for range 3 {
				n := newGroupNode(t)
				nodes, all = append(nodes, n), append(all, n.addr())
			}
			for _, n := range nodes {
				n.options = append(memberOptions(t, ca), "--tls-port", strconv.Itoa(n.port), "--initial-cluster", strings.Join(all, ","),
					"--port", "0")
				if plain {
					port := process.MustPort(t)
					n.options = append(n.options, "--port", strconv.Itoa(port))
				}
			}
			openAll(t, nodes)
			for _, n := range nodes {
				t.Cleanup(func() { n.Close() })
			}
			serveOverTLS(t, nodeWith(t, memberOptions(t, ca)...), nodes)
		})
	}
}

// TestAllowedNames: where names are allowed, the Raft port takes no other certificate of the
// authority, such as a client's.
func TestAllowedNames(t *testing.T) {
	t.Parallel()
	ca := certs.NewAuthority(t)
	for names, taken := range map[string]bool{"127.0.0.1": true, "other.example localhost": true, "other.example 10.0.0.1": false} {
		port := process.MustPort(t)
		var log talk.Log
		n := startNodeLogging(t, &log, append(memberOptions(t, ca), "--tls-port", strconv.Itoa(port), "--tls-cluster-allowed-names",
			names)...)
		config := nodeWith(t, memberOptions(t, ca)...).TLS.ToRaftPort(loopbackIP)
		requireNoError(t, n.replica.Listen())
		if _, works := n.dialAsMember(t, config); works != taken {
			t.Errorf("with %s allowed, a member is admitted: %v, want %v", names, works, taken)
		}
		const alarm = "\"Alarm CERTIFICATE\" member=127.0.0.1 reason="
		if !taken {
			process.Await(t, "an alarm", func() bool { return strings.Contains(log.String(), alarm) })
			if list := n.group.Alarms(); len(list) != 1 ||
				!strings.Contains(list[0].Reason, "none of which tls-cluster-allowed-names has") {
				t.Errorf("with %s allowed the alarms are %v", names, list)
			}
		}
		if said := log.String(); strings.Count(said, "Raft's port") > 0 || strings.Count(said, alarm) != boolNumber(!taken) {
			t.Errorf("with %s allowed the log says %s", names, said)
		}
	}
}

// TestFailoverAfterBrokenRenewal has members whose certificates are for servers only, next to
// client certificates. One has to wait for a renewal before it can join.
func TestFailoverAfterBrokenRenewal(t *testing.T) {
	t.Parallel()
	ca := certs.NewAuthority(t)
	server := ca.Issue(t, loopbackIP, x509.ExtKeyUsageServerAuth)
	var nodes []*groupNode
	for i, issuer := range []*certs.Authority{ca, ca, certs.NewAuthority(t)} {
		n, log, client := newGroupNode(t), &talk.Log{}, issuer.Issue(t, loopbackIP, x509.ExtKeyUsageClientAuth)
		options := []string{"--tls-cluster", "yes", "--port", "0", "--tls-port", strconv.Itoa(n.port), "--tls-ca-cert-file", ca.File,
			"--tls-cert-file", server.CertFile, "--tls-key-file", server.KeyFile, "--tls-auto-reload-interval", "1",
			"--tls-client-cert-file", client.CertFile, "--tls-client-key-file", client.KeyFile}
		if nodes, n.log = append(nodes, n), log; i > 0 {
			options = append(options, "--join", nodes[0].addr())
		}
		var opening sync.WaitGroup
		opening.Go(func() { n.open(t, options...) })
		if issuer != ca {
			process.Await(t, "the node is refused", func() bool { return strings.Contains(log.String(), nodes[0].addr()) })
			client.Renew(t, ca, loopbackIP)
		}
		if opening.Wait(); t.Failed() {
			t.FailNow()
		}
		t.Cleanup(func() { n.Close() })
	}
	serveOverTLS(t, nodeWith(t, memberOptions(t, ca)...), nodes)
	joinFiles(t, server.CertFile, ca.Issue(t, loopbackIP).CertFile)
	for _, n := range nodes {
		process.Await(t, "the renewal is refused", func() bool { return n.certificates.reloadReason() != "" })
		for _, other := range nodes {
			n.replica.Reconnect(other.replica.ID())
		}
	}
	nodes[0].Close()
	process.Await(t, "a quorum", func() bool { return nodes[1].writer.AwaitReadIndex() == nil })
}

func TestStartupWithUnusableTLSFiles(t *testing.T) {
	member := strings.Join(memberOptions(t, certs.NewAuthority(t)), " ")
	for options, want := range map[string]string{
		"--tls-cluster yes": "tls-cluster needs",
		"--tls-cluster yes --tls-port 1 --tls-cert-file c --tls-key-file k": "tls-cluster needs",
		member: "tls-cluster needs",
		member + " --tls-port 1 --tls-key-file /none":         "tls-key-file",
		member + " --tls-port 1 --tls-client-cert-file /none": "<nil>",
		"--tls-replication yes --tls-ca-cert-file /none":      "<nil>",
		"--tls-cert-file /none":                               "<nil>",
	} {
		set, _, err := conf.Load(strings.Fields(options), nil)
		if err == nil {
			_, err = tlsconf.Open(set.View())
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", options, err, want)
		}
	}
}

// TestRepairToolNeedsNoTLSPort: the tool only connects to the members.
func TestRepairToolNeedsNoTLSPort(t *testing.T) {
	t.Parallel()
	ca := certs.NewAuthority(t)
	_, address := startTLSMember(t, ca)
	id := ca.Issue(t, loopbackIP)
	set, _, err := conf.Load([]string{"--tls-cluster", "yes", "--tls-ca-cert-file", ca.File, "--tls-client-cert-file", id.CertFile,
		"--tls-client-key-file", id.KeyFile}, nil)
	if err != nil {
		t.Fatal(err)
	}
	certificates, err := tlsconf.OpenForTool(set.View())
	if err != nil {
		t.Fatal(err)
	}
	c, err := members.New(members.Options{Conf: set, TLS: certificates}).Connect(t.Context(), address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	wire.New(c).MustDo(t, "PING")
}

// TestCertificateThatMembersWouldRefuse renews one without clientAuth: in its files, and then with
// CONFIG SET, which has never refused that.
func TestCertificateThatMembersWouldRefuse(t *testing.T) {
	t.Parallel()
	ca, nodes := certs.NewAuthority(t), []*groupNode{newGroupNode(t), newGroupNode(t)}
	for i, n := range nodes {
		options := append(memberOptions(t, ca), "--port", "0", "--tls-port", strconv.Itoa(n.port))
		if i > 0 {
			options = append(options, "--join", nodes[0].addr())
		}
		if n.open(t, options...); t.Failed() {
			return
		}
		t.Cleanup(func() { n.Close() })
	}
	n, renewed := nodes[1], ca.Issue(t, loopbackIP, x509.ExtKeyUsageServerAuth)
	awaitAlarm := func(name string) {
		process.Await(t, "the alarm "+name, func() bool {
			list := n.localAlarms()
			return len(list) == 1 && list[0].Name == name && strings.Contains(list[0].Reason, "lacks clientAuth")
		})
	}
	certFile := n.conf.String("tls-cert-file")
	if err := errors.Join(os.Rename(renewed.CertFile, certFile), os.Rename(renewed.KeyFile, n.conf.String("tls-key-file"))); err != nil {
		t.Fatal(err)
	}
	n.certificates.reload(1)
	awaitAlarm("TLSRELOAD")
	c, err := nodeWith(t, memberOptions(t, ca)...).Dial(t.Context(), n.addr())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Do(talk.Timeout, "CONFIG", "SET", "tls-cert-file", certFile); err != nil {
		t.Fatal(err)
	}
	n.certificates.reload(1)
	awaitAlarm("CERTIFICATE")
}
