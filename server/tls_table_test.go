package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/race"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// What a peer observes at an endpoint is a list of words:
//
//	server, client  the certificate that the node presents; "plain" if it does not speak TLS
//	1.2, 1.3        the versions that it speaks
//	ca-dir          it accepts a certificate of the authority in tls-ca-cert-dir
//	any-name        it accepts a certificate for another address
//	anonymous       it accepts a client without a certificate
//	resumes         it resumes a session
const (
	clientPorts   = "tls-port etcd-port sentinel-port bootstrap"
	memberDialers = "to-raft-port to-member to-shard"
)

var usualTLS = map[string]string{
	clientPorts: "server 1.2 1.3 any-name resumes", "raft-port to-source": "server 1.2 1.3 any-name", memberDialers: "server 1.2 1.3",
}

type tlsCase struct {
	options string            // a word in capitals stands for one of tlsFiles
	renewed string            // the file that the faulty renewals damage; by default KEY
	usage   x509.ExtKeyUsage  // the only one of the server's certificate, unless it is 0
	want    map[string]string // where it differs from usualTLS
}

const clientCertificate = "--tls-client-cert-file CLIENT-CERT --tls-client-key-file CLIENT-KEY"

var tlsCases = []tlsCase{
	{options: "--tls-port TLS-PORT --tls-key-file KEY --tls-auto-reload-interval 3600"},
	{options: "--tls-cert-file CERT", renewed: "CERT"},
	{options: "--tls-ca-cert-file CA", renewed: "CA"},
	{options: "--tls-ca-cert-dir CA-DIR", renewed: "CA-IN-DIR", want: map[string]string{
		clientPorts: "server 1.2 1.3 ca-dir any-name resumes", "to-source": "server 1.2 1.3 ca-dir any-name"}},
	{options: clientCertificate, renewed: "CLIENT-CERT", want: map[string]string{
		"to-member to-shard": "client 1.2 1.3", "to-source": "client 1.2 1.3 any-name"}},
	{options: clientCertificate, renewed: "CLIENT-KEY", usage: x509.ExtKeyUsageServerAuth, want: map[string]string{
		memberDialers: "client 1.2 1.3", "to-source": "client 1.2 1.3 any-name"}},
	{options: "--tls-cluster-allowed-names 127.0.0.1 " + clientCertificate, want: map[string]string{
		"raft-port": "server 1.2 1.3", "to-member to-shard": "client 1.2 1.3", "to-source": "client 1.2 1.3 any-name"}},
	{options: "--tls-auth-clients optional", want: map[string]string{clientPorts: "server 1.2 1.3 any-name anonymous resumes"}},
	{options: "--tls-auth-clients no", want: map[string]string{clientPorts: "server 1.2 1.3 ca-dir any-name anonymous resumes"}},
	{options: "--tls-auth-clients-user CN"},
	{options: "--tls-revoked-keys " + strings.Repeat("0", 64)}, // test/cluster has a key that is in use
	{options: "--tls-protocols TLSv1.3", want: map[string]string{
		clientPorts: "server 1.3 any-name resumes", "raft-port to-source": "server 1.3 any-name"}},
	{options: "--tls-protocols TLSv1.2", want: map[string]string{
		clientPorts: "server 1.2 any-name resumes", "raft-port to-source": "server 1.2 any-name"}},
	{options: "--tls-session-caching no", want: map[string]string{clientPorts: "server 1.2 1.3 any-name"}},
	{options: "--tls-replication no", want: map[string]string{"to-source": "plain"}},
	{options: "--tls-cluster no", want: map[string]string{"sentinel-port bootstrap " + memberDialers: "plain",
		"raft-port": "1.3 ca-dir any-name anonymous"}},
	{options: "--tls-ciphers DEFAULT --tls-prefer-server-ciphers yes " +
		"--tls-ciphersuites TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256:TLS_AES_128_CCM_SHA256 " +
		"--tls-session-cache-size 0 --tls-session-cache-timeout 0 --tls-dh-params-file /none --tls-key-file-pass unused " +
		"--tls-client-key-file-pass unused"},
}

func TestEveryTLSDirectiveHasACase(t *testing.T) {
	for _, d := range conf.Directives() {
		isIn := func(c tlsCase) bool { return slices.Contains(strings.Fields(c.options), "--"+d.Name) }
		if strings.HasPrefix(d.Name, "tls-") && !slices.ContainsFunc(tlsCases, isIn) {
			t.Errorf("tlsCases lacks %s", d.Name)
		}
	}
}

// TestTLSDirectivesAtEveryEndpoint renews all certificates and authorities of a node. While one of
// the files is broken or half written, all endpoints go on with the previous ones.
func TestTLSDirectivesAtEveryEndpoint(t *testing.T) {
	race.SkipSlow(t)
	t.Parallel()
	for _, c := range tlsCases {
		t.Run(strings.Fields(c.options)[0][2:], func(t *testing.T) {
			dir, first, next := t.TempDir(), newTLSFiles(t, c.usage), newTLSFiles(t, c.usage)
			first.write(t, dir, "", "")
			n, endpoints := startWithEndpoints(t, dir, c.options)
			want := map[string]string{}
			for _, table := range []map[string]string{usualTLS, c.want} {
				for names, words := range table {
					for name := range strings.FieldsSeq(names) {
						want[name] = words
					}
				}
			}
			check := func(when string, inUse *tlsFiles, wantAlarm bool) {
				n.certificates.reload(1)
				if reason := n.certificates.reloadReason(); (reason != "") != wantAlarm {
					t.Errorf("%s: the reason of the alarm is %q", when, reason)
				}
				for _, name := range slices.Sorted(maps.Keys(want)) {
					words := want[name]
					if wantAlarm {
						words = strings.TrimPrefix(strings.Fields(words)[0], "1.3") // a certificate that comes from no file has no word
					}
					if got := inUse.observe(endpoints[name], wantAlarm); got != words {
						t.Errorf("%s: %s is %q, want %q", when, name, got, words)
					}
				}
			}
			check("at startup", first, false)
			faulty := cmp.Or(c.renewed, "KEY")
			if faulty != "CA-IN-DIR" { // where any file may lie
				broken := first.content[faulty] // which does not match the other file of its pair
				if faulty == "CA" {
					broken = first.content["KEY"]
				}
				next.write(t, dir, faulty, broken)
				check("after a broken renewal", first, true)
			}
			whole := next.content[faulty]
			next.write(t, dir, faulty, whole[:len(whole)*3/4])
			check("during a renewal", first, true)
			next.write(t, dir, "", "")
			check("after a good renewal", next, false)
		})
	}
}

// tlsFiles is one generation of a node's files, and the certificates of its peers.
type tlsFiles struct {
	content                        map[string]string
	server, client                 *certs.Identity
	peer, peerOfDir, peerElsewhere *certs.Identity
}

func newTLSFiles(t *testing.T, usage x509.ExtKeyUsage) *tlsFiles {
	ca, caInDir := certs.NewAuthority(t), certs.NewAuthority(t)
	f := &tlsFiles{server: ca.Issue(t, loopbackIP), client: ca.Issue(t, "127.0.0.3", x509.ExtKeyUsageClientAuth),
		peer: ca.Issue(t, loopbackIP), peerOfDir: caInDir.Issue(t, loopbackIP), peerElsewhere: ca.Issue(t, "127.0.0.2")}
	if usage != 0 {
		f.server = ca.Issue(t, loopbackIP, usage)
	}
	read := func(paths ...string) (all string) {
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if block, _ := pem.Decode(text); block == nil {
				t.Fatal(path, err)
			}
			all += string(text)
		}
		return all
	}
	// Files of certificates have two, so that the first is complete when the file is cut.
	f.content = map[string]string{"CERT": read(f.server.CertFile, ca.File), "KEY": read(f.server.KeyFile),
		"CLIENT-CERT": read(f.client.CertFile, ca.File), "CLIENT-KEY": read(f.client.KeyFile),
		"CA": read(certs.NewAuthority(t).File, ca.File), "CA-IN-DIR": read(caInDir.File)}
	return f
}

// write puts the files into dir, one of them with other content.
func (f *tlsFiles) write(t *testing.T, dir, except, other string) {
	for name, text := range f.content {
		path := filepath.Join(dir, strings.Replace(name, "CA-IN-DIR", "CA-DIR/ca.pem", 1))
		if name == except {
			text = other
		}
		if err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

// tlsEndpoint makes one connection between the node and a peer, and returns the peer's view of it.
// A peer without a configuration does not speak TLS.
type tlsEndpoint func(peer *tls.Config) (state tls.ConnectionState, works bool)

func (f *tlsFiles) observe(connect tlsEndpoint, onlyFirstWord bool) string {
	if _, works := connect(nil); works {
		return "plain"
	}
	as := func(id *certs.Identity, version uint16) *tls.Config {
		c := &tls.Config{InsecureSkipVerify: true, ClientAuth: tls.RequestClientCert, MinVersion: version, MaxVersion: version,
			CurvePreferences: []tls.CurveID{tls.X25519}} // which takes the least time
		if id != nil {
			c.Certificates = []tls.Certificate{id.Pair}
		}
		return c
	}
	returning := as(f.peer, 0)
	returning.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	state, works := connect(returning)
	var words []string
	switch {
	case !works:
		return "refuses"
	case len(state.PeerCertificates) == 0:
	case slices.Equal(state.PeerCertificates[0].Raw, f.server.Pair.Certificate[0]):
		words = append(words, "server")
	case slices.Equal(state.PeerCertificates[0].Raw, f.client.Pair.Certificate[0]):
		words = append(words, "client")
	}
	if onlyFirstWord {
		return strings.Join(words, "")
	}
	for _, probe := range []struct {
		word string
		peer *tls.Config
	}{
		{"1.2", as(f.peer, tls.VersionTLS12)}, {"1.3", as(f.peer, tls.VersionTLS13)}, {"ca-dir", as(f.peerOfDir, 0)},
		{"any-name", as(f.peerElsewhere, 0)}, {"anonymous", as(nil, 0)}, {"resumes", returning},
	} {
		if state, works := connect(probe.peer); works && (probe.peer != returning || state.DidResume) {
			words = append(words, probe.word)
		}
	}
	return strings.Join(words, " ")
}

func startWithEndpoints(t *testing.T, dir, options string) (*groupNode, map[string]tlsEndpoint) {
	port := func() string { return strconv.Itoa(process.MustPort(t)) }
	tlsPort, etcdPort, sentinelPort, bootstrapPort := port(), port(), port(), port()
	args := strings.Fields("--tls-port TLS-PORT --tls-cert-file CERT --tls-key-file KEY --tls-ca-cert-file CA --tls-cluster yes " +
		"--tls-replication yes --tls-auto-reload-interval 0 --etcd-tls yes --etcd-port " + etcdPort + " --sentinel-port " + sentinelPort +
		" " + options)
	for i, arg := range args {
		if arg == "TLS-PORT" {
			args[i] = tlsPort
		} else if slices.Contains([]string{"CERT", "KEY", "CLIENT-CERT", "CLIENT-KEY", "CA", "CA-DIR"}, arg) {
			args[i] = filepath.Join(dir, arg)
		}
	}
	n := startNode(t, args...)
	membersPort := map[bool]string{true: "--tls-port", false: "--port"}[n.conf.Bool("tls-cluster")]
	serveBootstrap(t, n, append(args, "--bind", loopbackIP, "--port", "0", "--tls-port", "0", membersPort, bootstrapPort))
	requireNoError(t, n.replica.Listen())
	admin := n.dial(t)
	return n, map[string]tlsEndpoint{
		"tls-port": listenerAt(tlsPort, "PING\r\n"), "sentinel-port": listenerAt(sentinelPort, "PING\r\n"),
		"etcd-port": listenerAt(etcdPort, "GET /version HTTP/1.0\r\n\r\n"), "bootstrap": listenerAt(bootstrapPort, "AUTH x\r\n"),
		"raft-port": func(peer *tls.Config) (tls.ConnectionState, bool) { return n.dialAsMember(t, peer) },
		"to-member": dialerOf(t, func(address string) {
			if c, err := n.group.Dial(t.Context(), address); err == nil {
				c.Do(talk.Timeout, "PING")
				c.Close()
			}
		}),
		"to-shard":  dialerOf(t, func(address string) { admin.Run("RAFT SHARD ADD " + address) }),
		"to-source": dialerOf(t, func(address string) { n.importer.QuerySource(t.Context(), address, talk.Timeout, "PING") }),
		"to-raft-port": dialerOf(t, func(address string) { // Raft dials when it likes; see TestFailoverAfterBrokenRenewal
			if c, err := net.Dial("tcp", address); err == nil {
				if secure := n.group.RaftTLS(); secure != nil {
					c = tls.Client(c, secure.Dial(loopbackIP))
				}
				c.Write([]byte("*"))
				c.Close()
			}
		}),
	}
}

// serveBootstrap opens the port of a node that waits for its group, with the certificates of n.
func serveBootstrap(t *testing.T, n *groupNode, args []string) {
	set, _, err := conf.Load(args, nil)
	if err != nil {
		t.Fatal(err)
	}
	srv := &Server{conf: set, certificates: n.certificates, clients: n.clients}
	srv.group = members.New(members.Options{Conf: set, Authenticate: func([][]byte) bool { return true }})
	if err := srv.openEarlyPort(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(srv.closeEarlyPort)
}

func listenerAt(port, request string) tlsEndpoint {
	return func(peer *tls.Config) (state tls.ConnectionState, works bool) {
		c, err := net.Dial("tcp", loopbackIP+":"+port)
		if err != nil {
			return state, false
		}
		defer c.Close()
		c.SetDeadline(time.Now().Add(talk.Timeout))
		if peer != nil {
			c = tls.Client(c, peer)
		}
		c.Write([]byte(request))
		return firstByte(c, "+H\x00")
	}
}

func dialerOf(t *testing.T, dial func(address string)) tlsEndpoint {
	return func(peer *tls.Config) (state tls.ConnectionState, works bool) {
		l, err := net.Listen("tcp", loopbackIP+":0")
		if err != nil {
			t.Fatal(err)
		}
		ctx, dialed := context.WithCancel(t.Context())
		go func() {
			defer dialed()
			dial(l.Addr().String())
		}()
		defer func() { <-ctx.Done() }()
		defer l.Close()
		l.(*net.TCPListener).SetDeadline(time.Now().Add(talk.Timeout))
		c, err := l.Accept()
		if err != nil {
			return state, false
		}
		defer c.Close()
		if peer != nil {
			c = tls.Server(c, peer)
		}
		return firstByte(c, "*")
	}
}

// firstByte reports whether one of the expected bytes arrives.
func firstByte(c net.Conn, expected string) (state tls.ConnectionState, works bool) {
	b := make([]byte, 1)
	n, _ := c.Read(b)
	if secure, ok := c.(*tls.Conn); ok {
		state = secure.ConnectionState()
	}
	return state, n == 1 && strings.Contains(expected, string(b))
}
