package clients

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// TestHTTPIsCutOff: nothing after the start of an HTTP request is executed, however the request is
// split.
func TestHTTPIsCutOff(t *testing.T) {
	var log talk.Log
	n := startNodeLogging(t, &log)
	c := n.dial(t)
	const headers = "Host: 127.0.0.1:6379\r\nContent-Type: text/plain\r\n\r\nSET evil 1\r\n"
	requests := []string{
		"POST / HTTP/1.1\r\n" + headers,
		"post / HTTP/1.1\r\n" + headers,
		"GET / HTTP/1.1\r\n" + headers,
		"PUT /x HTTP/1.1\r\nhost: a\r\n\r\nSET evil 1\r\n",
		"SET before 1\r\nGET / HTTP/1.1\r\n" + headers,
		"*2\r\n$4\r\nPOST\r\n$1\r\n/\r\nSET evil 1\r\n",
		"MULTI\r\nPOST / HTTP/1.1\r\nSET evil 1\r\nEXEC\r\n",
	}
	for _, request := range requests {
		for _, piece := range []int{len(request), 7, 1} {
			conn, err := net.Dial("tcp", n.addr)
			if err != nil {
				t.Fatal(err)
			}
			conn.SetDeadline(time.Now().Add(talk.Timeout))
			for at := 0; at < len(request); at += piece {
				io.WriteString(conn, request[at:min(at+piece, len(request))]) // the server may have hung up already
			}
			if b, err := io.ReadAll(conn); err != nil && !strings.Contains(err.Error(), "reset") {
				t.Errorf("%q in pieces of %d: the connection is still open after %q", request, piece, b)
			}
			conn.Close()
			c.Want("EXISTS evil", "(integer) 0")
		}
	}
	if !strings.Contains(log.String(), "speaks HTTP") || !strings.Contains(log.String(), "from=127.0.0.1:") {
		t.Errorf("the log does not name the client: %s", log.String())
	}
}
