package clients

import (
	"os"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/fdlimit"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

func TestFailedListenLeavesNoSocket(t *testing.T) {
	path := socketDir(t) + "/s"
	set, _ := talk.Configure(t, "--port", "0", "--unixsocket", path, "--io-threads", "64")
	fdlimit.Sweep(t, func() error {
		svc := &Service{conf: set}
		svc.sockets = svc.newSockets(Options{Conf: set})
		err := svc.listen()
		if _, statErr := os.Stat(path); statErr == nil || svc.listeners != nil {
			t.Errorf("the socket remains after %v", err)
		}
		if strings.HasPrefix(err.Error(), "event loop") { // the next step needs a node
			return nil
		}
		return err
	})
}

// socketDir is t.TempDir with a name that is short enough for a unix socket.
func socketDir(t *testing.T) string {
	dir, err := os.MkdirTemp("", "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}
