package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// cacheCommand returns Redoubt with the configuration file of a cache, for several members on one
// machine.
func (b *bench) cacheCommand() string { return b.asCache(redoubt) }

// asCache is cacheCommand for any build of Redoubt.
func (b *bench) asCache(program string) string {
	return program + " " + must(filepath.Abs(b.conf)) + " --sentinel-port 0 --metrics-port 0" + leases
}

func (b *bench) peerCommand() string { return b.peer + " --save ''" }

// tlsCost compares each server with itself without TLS. The clients use all members.
func (b *bench) tlsCost() {
	b.pairHeader("TLS", "Plain")
	for _, s := range []struct {
		name, command string
		nodes         int
	}{
		{"three members", b.cacheCommand(), 3},
		{"three members with `tls-cluster`", b.cacheCommand() + tlsCluster, 3},
		{filepath.Base(b.peer), b.peerCommand(), 1},
	} {
		for _, w := range b.selected(gets, sets) {
			plain := b.start(strings.TrimSuffix(s.command, tlsCluster), s.nodes)
			secure, dial := b.startWithTLS(s.command, s.nodes)
			b.pairRow(w.name+", "+s.name, b.connect(w, secure, dial),
				b.connect(w, plain, func(i int) *client { return b.dial(plain[i%len(plain)].Addr) }))
		}
	}
}

const tlsCluster = " --tls-cluster yes"

// startWithTLS also returns a function that connects client number i.
func (b *bench) startWithTLS(command string, nodes int) (group, func(i int) *client) {
	file, roots := b.selfSignedCertificate()
	rig := b.newRig(fmt.Sprintf("%s --tls-cert-file %s --tls-key-file %[2]s --tls-ca-cert-file %[2]s --tls-auth-clients no", command, file))
	var addresses []string
	for i := range nodes {
		node, port := must(rig.Add()), strconv.Itoa(must(process.FreePort()))
		node.Args, addresses = []string{"--tls-port", port}, append(addresses, "127.0.0.1:"+port)
		if i > 0 && strings.HasSuffix(command, tlsCluster) {
			node.Args = append(node.Args, "--join", addresses[0])
		} else if i > 0 {
			node.Args = append(node.Args, "--join", rig.Nodes[0].Addr())
		}
		check(node.Start())
	}
	servers := group{rig.Nodes[0].Srv}
	if nodes > 1 {
		check(rig.AwaitVoters(nodes))
		servers = b.members(rig)
	}
	return servers, func(i int) *client {
		return b.newClient(wire.New(must(tls.Dial("tcp", addresses[i%nodes], &tls.Config{RootCAs: roots}))))
	}
}

// startWithEncryptedReplicas is startWithReplicas with TLS between the servers only.
func (b *bench) startWithEncryptedReplicas(command string) group {
	file, _ := b.selfSignedCertificate()
	command += fmt.Sprintf(" --tls-cert-file %s --tls-key-file %[1]s --tls-ca-cert-file %[1]s --tls-replication yes", file)
	port := must(process.FreePort())
	servers := b.start(fmt.Sprint(command, " --repl-diskless-sync-delay 0 --tls-port ", port), 1)
	for range 2 {
		servers = append(servers, b.startNode(fmt.Sprint(command, " --replicaof 127.0.0.1 ", port)).Srv)
	}
	return b.awaitReplicas(servers)
}

// selfSignedCertificate returns a file with a certificate for 127.0.0.1 and its key.
func (b *bench) selfSignedCertificate() (file string, roots *x509.CertPool) {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "bench"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, template, template,
		&key.PublicKey, key))})
	file, roots = filepath.Join(b.tempDir(), "tls.pem"), x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))})...)
	check(os.WriteFile(file, text, 0o600))
	return file, roots
}
