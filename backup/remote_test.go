package backup

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/resp"
)

func TestTakeRefusesBadReplies(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require(t, err)
	defer l.Close()
	const started = "*2\r\n+id\r\n+7\r\n"
	long := resp.Bulk(make([]byte, 2<<20)).Encode(resp.RESP2)
	for _, c := range []struct {
		replies string
		writes  int // before the disk is full
		want    error
	}{
		{"*0\r\n", 99, client.ErrReply},
		{"*4\r\n+id\r\n+7\r\n+revision\r\n+x\r\n", 99, client.ErrReply},
		{started + "+half of a state\r\n$-1\r\n", 99, ErrFile},
		{started + string(long), 1, syscall.ENOSPC},
	} {
		go func() {
			if conn, err := l.Accept(); err == nil {
				defer conn.Close()
				io.WriteString(conn, "-NOPERM no READWRITE\r\n"+c.replies+"-ERR no backup\r\n-ERR no backup\r\n")
				io.Copy(io.Discard, conn)
			}
		}()
		if _, err := Take(Remote{Address: l.Addr().String()}, 0, "", &failingWriter{c.writes}); !errors.Is(err, c.want) {
			t.Errorf("after %.50q: %v, want %v", c.replies, err, c.want)
		}
	}
}
