package etcd

import (
	"io"
	"net"
	"net/http"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
)

// exhaustedListener is out of file descriptors, and then closed.
type exhaustedListener struct {
	net.Listener
	failures int
}

func (l *exhaustedListener) Accept() (net.Conn, error) {
	if l.failures == 0 {
		return nil, net.ErrClosed
	}
	l.failures--
	return nil, syscall.EMFILE
}

func TestAcceptPausesAfterError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		new(portServer).accept(&exhaustedListener{failures: 2})
		if paused := time.Since(began); paused != 2*acceptPause {
			t.Errorf("two errors cause a pause of %v", paused)
		}
	})
}

func TestSilentClientsDoNotDelayShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &portServer{grpcServer: grpc.NewServer(), grpcInHTTP: grpc.NewServer(), httpServer: &http.Server{},
			grpcListener: newConnListener(&net.TCPAddr{}), httpListener: newConnListener(&net.TCPAddr{})}
		go p.grpcServer.Serve(p.grpcListener)
		go p.httpServer.Serve(p.httpListener)
		connect := func(l *connListener) net.Conn {
			near, far := net.Pipe()
			l.enqueue(far)
			synctest.Wait()
			return near
		}
		defer connect(p.grpcListener).Close()
		web, began := connect(p.httpListener), time.Now()
		if p.close(); time.Since(began) != shutdownTimeout {
			t.Errorf("the shutdown takes %v", time.Since(began))
		}
		afterClose := connect(p.httpListener)
		wantError(t, io.EOF, errOf(web.Read(nil)), errOf(afterClose.Read(nil)))
	})
}
