package cluster

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"regexp"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

const proxyHeader = "\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x0c\x7f\x00\x00\x01\x7f\x00\x00\x01\x80\x00\x18\xec"

// identityAt connects as a load balancer does, expects a master without replicas, and returns its
// IDs. secure may be nil.
func (r *rig) identityAt(address, header string, secure *tls.Config) string {
	r.t.Helper()
	conn, err := net.Dial("tcp", address)
	r.must(err)
	defer conn.Close()
	_, err = io.WriteString(conn, header)
	if r.must(err); secure != nil {
		conn = tls.Client(conn, secure)
	}
	c := talk.New(r.t, conn)
	c.Match("ROLE", "<master 0 <>>", "HELLO", ".* role master .*", "INFO replication", ".*role:master\r\nconnected_slaves:0\r\n.*")
	ids := regexp.MustCompile(`(run_id|master_replid):\w{40}`).FindAllString(c.MustDo(r.t, "INFO").Text, -1)
	if len(ids) != 2 {
		r.t.Fatalf("the IDs are %v", ids)
	}
	return fmt.Sprint(ids)
}

func TestOneAddressIsOneMaster(t *testing.T) {
	t.Parallel()
	r := formOneServer(t)
	want := r.identityAt(r.Nodes[0].Addr(), proxyHeader, nil)
	check := func(address, header string, secure *tls.Config) {
		t.Helper()
		if got := r.identityAt(address, header, secure); got != want {
			t.Errorf("%s shows %s, want %s", address, got, want)
		}
	}
	authority := certs.NewAuthority(t)
	id, secure := authority.Issue(t, "127.0.0.1"), &tls.Config{RootCAs: authority.Pool, ServerName: "127.0.0.1"}
	port, tlsPort := fmt.Sprint(process.MustPort(t)), fmt.Sprint(process.MustPort(t))
	r.Nodes[0].Kill()
	r.must(r.Nodes[0].Start("--balancer-port", port, "--tls-port", tlsPort, "--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile,
		"--tls-auth-clients", "no"))
	check("127.0.0.1:"+port, "", secure)
	check("127.0.0.1:"+tlsPort, proxyHeader, secure)
	for _, n := range r.Nodes {
		check(n.Addr(), proxyHeader, nil)
		r.dial(n).Match("INFO replication", ".*(role:slave|connected_slaves:2).*")
	}
}

func TestShardsAreOneMaster(t *testing.T) {
	t.Parallel()
	port := fmt.Sprint(process.MustPort(t))
	r, second := form(t, 1), form(t, 1, "--balancer-port", port).Nodes[0]
	r.expect(r.Nodes[0], "OK", "RAFT", "SHARD", "ADD", second.Addr())
	if a, b := r.identityAt(r.Nodes[0].Addr(), proxyHeader, nil), r.identityAt("127.0.0.1:"+port, "", nil); a != b {
		t.Errorf("the shards show %s and %s", a, b)
	}
}

func TestStopAnswersWait(t *testing.T) {
	r := form(t, 3)
	c := r.dial(r.Nodes[0])
	c.Match("INCR n", "1", "WAIT 2 0", "[12]")
	r.Nodes[2].Pause()
	c.Append("INCR", "n")
	c.Append("WAIT", "2", "0")
	c.Match("PING", "2")
	r.must(r.Nodes[0].Stop(endMax))
	c.Match("", "1", "", "PONG")
}

func TestPubSubInScriptsObeysRules(t *testing.T) {
	t.Parallel()
	r := form(t, 1, "--client-scope", "group", "--rename-command", "PUBSUB", "PS")
	r.subscriber(r.Nodes[0])
	call := func(args string) string { return `EVAL "return redis.pcall(` + args + `)" 0` }
	r.dial(r.Nodes[0]).Match(call("'PS', 'NUMSUB', 'news'"), "<news 1>", "INFO commandstats", `.*pubsub\|numsub:calls=1,.*`,
		call("'PUBSUB', 'NUMPAT'"), ".*Unknown Redis command.*", call("'PS', 'CHANNELS', 'a', 'b'"), ".*Try PUBSUB HELP.*",
		"ACL SETUSER app on nopass +eval +pubsub|channels", "OK", "AUTH app any", "OK",
		call("'PS', 'CHANNELS'"), "<news>", call("'PS', 'NUMPAT'"), ".*can't run this command.*")
}
