package server

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/link"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// namingAuthority makes nodes with tls-auth-clients-user CN, and their clients.
type namingAuthority struct {
	*certs.Authority
	t *testing.T
}

// namingNode serves plain clients at its port, and TLS at tlsPort.
type namingNode struct {
	*groupNode
	tlsPort string
}

func newNamingAuthority(t *testing.T) namingAuthority {
	return namingAuthority{certs.NewAuthority(t), t}
}

func freePort(t *testing.T) string { return strconv.Itoa(process.MustPort(t)) }

// options are those of a node whose own certificate has the common name "node".
func (a namingAuthority) options(tlsPort string, more ...string) []string {
	id := a.IssueNamed(a.t, loopbackIP, "node")
	return append([]string{"--tls-port", tlsPort, "--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile,
		"--tls-ca-cert-file", a.File, "--tls-auth-clients-user", "CN"}, more...)
}

func (a namingAuthority) start(more ...string) namingNode {
	port := freePort(a.t)
	return namingNode{startNode(a.t, a.options(port, more...)...), port}
}

func (a namingAuthority) config(commonNames string, uris ...string) *tls.Config {
	return &tls.Config{RootCAs: a.Pool, Certificates: []tls.Certificate{a.IssueClient(a.t, strings.Fields(commonNames), uris...)}}
}

func (a namingAuthority) dialWith(port string, config *tls.Config) *talk.Client {
	a.t.Helper()
	conn, err := tls.Dial("tcp", loopbackIP+":"+port, config)
	if err != nil {
		a.t.Fatal(err)
	}
	a.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(talk.ConnTimeout))
	return talk.New(a.t, conn)
}

func (a namingAuthority) dial(port, commonNames string, uris ...string) *talk.Client {
	a.t.Helper()
	return a.dialWith(port, a.config(commonNames, uris...))
}

const addShop = "ACL SETUSER shop on ~shop:* +get +set +mset +acl|whoami"

// TestCertificateNamesUser has the results of Valkey 9.1.
func TestCertificateNamesUser(t *testing.T) {
	t.Parallel()
	a := newNamingAuthority(t)
	n := a.start()
	admin := n.dial(t)
	for _, user := range []string{"shop on >secret", "other on", "retired off", "id://b on", "id://c on", "id://retired off"} {
		admin.Want("ACL SETUSER "+user+" +@all", "OK")
	}
	for _, c := range []struct{ field, commonNames, uris, user, logged string }{
		{"off", "shop", "id://b", "default", ""},
		{"cn", "shop", "id://b", "shop", ""},
		{"CN", "shop other", "", "shop", ""},
		{"CN", "", "id://b", "default", ""},
		{"CN", "Shop", "", "default", "Shop"},
		{"CN", "retired", "", "default", "retired"},
		{"uri", "shop", "", "default", ""},
		{"URI", "shop", "id://none id://retired id://b id://c", "id://b", ""},
		{"URI", "shop", "id://none id://retired", "default", "id://retired"},
	} {
		admin.Match("CONFIG SET tls-auth-clients-user "+c.field, "OK", "ACL LOG RESET", "OK")
		a.dial(n.tlsPort, c.commonNames, strings.Fields(c.uris)...).Match("ACL WHOAMI", c.user, "ACL WHOAMI", c.user)
		if c.logged == "" {
			admin.Match("ACL LOG", "<>")
		} else {
			admin.Match("ACL LOG", "<<count 1 reason tls-cert context toplevel object  username "+c.logged+" [^<]*>>")
		}
	}
	admin.Contains("INFO stats", "acl_access_denied_tls_cert:3", "acl_access_denied_cmd:0")
	admin.Match("CONFIG GET tls-auth-clients-user", "<tls-auth-clients-user URI>", "CONFIG SET tls-auth-clients-user O", ".*CN, URI, off")

	admin.Want("CONFIG SET tls-auth-clients-user CN tls-auth-clients no", "OK")
	a.dial(n.tlsPort, "shop").Match("ACL WHOAMI", "default")
	admin.Want("CONFIG SET tls-auth-clients optional requirepass main", "OK")
	a.dialWith(n.tlsPort, &tls.Config{RootCAs: a.Pool}).Match("PING", "NOAUTH.*")
	a.dial(n.tlsPort, "retired").Match("PING", "NOAUTH.*", "AUTH shop secret", "OK", "ACL WHOAMI", "shop")
	a.dial(n.tlsPort, "default").Match("ACL WHOAMI", "default")
	resuming := a.config("shop")
	resuming.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	for range 2 {
		a.dialWith(n.tlsPort, resuming).Match("ACL WHOAMI", "shop")
	}
}

func TestCertificateUserKeepsItsLimits(t *testing.T) {
	t.Parallel()
	a := newNamingAuthority(t)
	n := a.start()
	admin := n.dial(t)
	admin.Want(addShop, "OK")
	c := a.dial(n.tlsPort, "shop")
	c.Match("FLUSHALL", "NOPERM.*", "SET shop:a 1", "OK", "RESET", "RESET", "FLUSHALL", "NOPERM.*")
	admin.Want("CONFIG SET requirepass main", "OK")
	c.Match("AUTH wrong", "WRONGPASS.*", "ACL WHOAMI", "shop", "AUTH main", "OK", "ACL WHOAMI", "default", "RESET", "RESET",
		"ACL WHOAMI", "shop")
	a.dial(n.tlsPort, "shop").Match("MSET"+strings.Repeat(" shop:a 1", 20), "OK") // too long for a client without a login

	deleted := a.dial(n.tlsPort, "shop")
	deleted.Match("GET shop:a", "1")
	admin.Want("ACL SETUSER shop off", "OK")
	c.Match("GET shop:a", "1", "RESET", "RESET", "GET shop:a", "NOAUTH.*")
	admin.Match("ACL DELUSER shop", "1")
	if reply, err := deleted.Do("GET", "shop:a"); err == nil {
		t.Errorf("the connection of a deleted user gets %s", reply)
	}
}

// callEtcd sends JSON to etcd-port on a new connection, and returns the response.
func (a namingAuthority) callEtcd(port string, config *tls.Config, path, body string) string {
	web := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}, Timeout: talk.ConnTimeout}
	r, err := web.Post("https://"+loopbackIP+":"+port+path, "application/json", strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	defer r.Body.Close()
	text, _ := io.ReadAll(r.Body)
	return string(text)
}

func (a namingAuthority) putAtEtcd(port string, config *tls.Config, key string) string {
	return a.callEtcd(port, config, "/v3/kv/put", `{"key":"`+toBase64(key)+`","value":"dg=="}`)
}

func TestCertificateUserAtOtherPorts(t *testing.T) {
	t.Parallel()
	a, etcdPort, sentinelPort := newNamingAuthority(t), freePort(t), freePort(t)
	n := a.start("--etcd-port", etcdPort, "--etcd-tls", "yes", "--sentinel-port", sentinelPort, "--sentinel-password", "own",
		"--tls-cluster", "yes")
	admin := n.dial(t)
	admin.Want(addShop, "OK")
	expectPut := func(commonName, key, want string) {
		t.Helper()
		if got := a.putAtEtcd(etcdPort, a.config(commonName), key); !strings.Contains(got, want) {
			t.Errorf("%s puts %s: %s, want %s", commonName, key, got, want)
		}
	}
	expectPut("shop", "other", "permission denied")
	expectPut("unknown", "other", "revision")
	admin.Want("CONFIG SET requirepass main", "OK")
	expectPut("shop", "shop:a", "revision")
	admin.Contains("HISTORY shop:a WHO", `"shop"`)
	expectPut("unknown", "shop:a", "user name is empty")

	a.dial(sentinelPort, "shop").Match("PING", "PONG")
	a.dial(sentinelPort, "default").Match("PING", "NOAUTH.*")
	admin.Want("ACL SETUSER shop off", "OK")
	expectPut("shop", "shop:a", "user name is empty")
	a.dial(sentinelPort, "shop").Match("PING", "NOAUTH.*", "AUTH own", "OK")
}

// TestCertificateUserAtMemberThatIsBehind: a user that the member has missed does not become the
// default user, and one that was disabled meanwhile neither reads nor writes.
func TestCertificateUserAtMemberThatIsBehind(t *testing.T) {
	t.Parallel()
	for _, password := range []string{`""`, "main"} {
		t.Run("requirepass "+password, func(t *testing.T) {
			t.Parallel()
			a, raftPort, etcdPort := newNamingAuthority(t), freePort(t), freePort(t)
			proxy, err := link.Listen(loopbackIP + ":" + raftPort)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(proxy.Close)
			// The member must keep its leader, or it would refuse an unknown user at once. With the
			// scope group, ACL SETUSER would wait for that member.
			first := a.start("--election-timeout", "50000", "--client-scope", "node")
			far := a.start("--join", first.addr(), "--join-as", "learner", "--write-timeout", "60000", "--raft-port", raftPort,
				"--cluster-announce-bus-port", strconv.Itoa(proxy.Port()), "--etcd-port", etcdPort, "--etcd-tls", "yes")
			admin := first.dial(t)
			admin.Match("CONFIG SET requirepass "+password, "OK", "ACL SETUSER retired on ~* +@all", "OK", "SET secret 1", "OK")
			a.dial(far.tlsPort, "retired").Match("GET secret", "1")

			restore := proxy.Cut()
			defer restore()
			admin.Match(addShop, "OK", "ACL SETUSER retired off", "OK")
			var created, disabled []*talk.Client
			for _, line := range []string{"SET byShop 1", "GET secret", "MSET" + strings.Repeat(" shop:a 1", 20)} {
				created = append(created, a.dial(far.tlsPort, "shop"))
				created[len(created)-1].Match(line, "")
			}
			for _, line := range []string{"SET byRetired 1", "GET secret"} {
				disabled = append(disabled, a.dial(far.tlsPort, "retired"))
				disabled[len(disabled)-1].Match("PING", "PONG", line, "")
			}
			shop, put := a.config("shop"), make(chan string)
			go func() { put <- a.putAtEtcd(etcdPort, shop, "byEtcd") }()
			operator, hasInput := a.dial(far.tlsPort, "retired"), regexp.MustCompile(`qbuf=[1-9].* cmd=NULL `)
			process.Await(t, "the commands have arrived", func() bool {
				list := operator.MustDo(t, "CLIENT", "LIST").Text
				return len(hasInput.FindAllString(list, -1)) >= len(created) && far.etcdConnections() > 0
			})
			restore()

			for i, want := range []string{"NOPERM.*", "NOPERM.*", "OK"} {
				created[i].Match("", want)
			}
			for _, c := range disabled {
				if reply, err := c.Read(); err == nil && !strings.HasPrefix(reply.Text, "NOAUTH") {
					t.Errorf("a disabled user gets %s", reply)
				}
			}
			if got := <-put; !strings.Contains(got, "permission denied") {
				t.Errorf("a new user's put outside its keys gets %s", got)
			}
			admin.Match("EXISTS byShop byRetired byEtcd", "0")
		})
	}
}

// TestCertificateUsersWithTLSCluster: a node joins by its certificate alone, and a shard accepts
// the forwarded commands of a user without a password.
func TestCertificateUsersWithTLSCluster(t *testing.T) {
	t.Parallel()
	a := newNamingAuthority(t)
	first, second := a.start("--tls-cluster", "yes"), a.start("--tls-cluster", "yes")
	admin, shard := first.dial(t), loopbackIP+":"+second.tlsPort
	admin.Match("RAFT SHARD ADD "+shard, "OK", "RAFT SHARD MOVE 3300 "+shard, "OK") // the slot of b
	process.Await(t, "the slot has moved", func() bool {
		slots := second.machine.Slots()
		return slots != nil && slots.Serves(3300)
	})
	admin.Match(addShop, "OK", "ACL SETUSER node on +raft|hello +raft|add", "OK", "ACL SETUSER default off resetpass", "OK")
	process.Await(t, "the shard has the users", func() bool { return !second.users.NeedsNoPassword() })

	joined := a.start("--tls-cluster", "yes", "--join-as", "learner", "--join", loopbackIP+":"+first.tlsPort)
	for i := range 20 { // the first command of a connection comes before its login is confirmed
		a.dial(joined.tlsPort, "shop").Match(fmt.Sprint("SET shop:{b} ", i), "OK", "GET {b}", "NOPERM.*")
	}
	a.dial(second.tlsPort, "shop").Match("GET shop:{b}", "19")
}

// TestUnknownCertificateWithoutQuorum: the member cannot know that there is no such user.
func TestUnknownCertificateWithoutQuorum(t *testing.T) {
	t.Parallel()
	a := newNamingAuthority(t)
	first := a.start("--write-timeout", "500")
	second := a.start("--join", first.addr(), "--write-timeout", "500")
	process.Await(t, "two voters", func() bool { return len(first.replica.Membership().Voters) == 2 })
	second.Close()
	process.Await(t, "no leader", func() bool { return !first.replica.Leader().Known })
	c := a.dial(first.tlsPort, "unknown")
	c.Match("INFO server", ".*redoubt_version.*", "READONLY", "OK", "GET k", "NOQUORUM.*", "AUTH default any", "OK", "GET k", "nil")
}
