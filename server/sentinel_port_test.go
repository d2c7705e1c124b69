package server

import (
	"crypto/tls"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

func TestSentinelPortOverTLS(t *testing.T) {
	t.Parallel()
	ca, tlsPort, port := certs.NewAuthority(t), strconv.Itoa(process.MustPort(t)), strconv.Itoa(process.MustPort(t))
	n := startNode(t, append(memberOptions(t, ca), "--tls-port", tlsPort, "--sentinel-port", port, "--maxclients", "1")...)
	conn, err := tls.Dial("tcp", loopbackIP+":"+port, clientTLS(ca.Issue(t, loopbackIP), ca.Pool))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c := &talk.Client{T: t, Conn: wire.New(conn)}
	c.Send(strings.Fields("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster")...)
	c.Expect("* 127.0.0.1 " + tlsPort)
	n.dial(t).Expect("- ERR max number of clients reached")
}
