package server

import (
	"cmp"
	"net"
	"os"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/internal/unixsocket"
	"github.com/redoubt-db/redoubt/members"
)

// Redis listens while it loads its data, and answers LOADING. Liveness probes rely on that: they
// would kill a node whose port stays closed during a long import, and it would begin again.
//
// The sessions of package clients need the state and the log. So until those are open, simpler
// listeners have the ports. They close their connections at the end.

// loadingPortsAfter spares the clients of a small node those closed connections.
const loadingPortsAfter = 250 * time.Millisecond

// bootstrapConnsMin leaves other members some connections if maxclients is tiny.
const bootstrapConnsMin = 64

// bootstrapConnsMax keeps the clients of those listeners from taking the descriptors with which the
// node reaches other members and opens its files.
func (srv *Server) bootstrapConnsMax() int {
	limit := max(srv.conf.Int("maxclients"), bootstrapConnsMin)
	if srv.clientCapacity != nil {
		limit = srv.clientCapacity(limit)
	}
	return int(limit)
}

// answerWhileLoading opens the client ports if loading takes long. stop frees them again.
func (srv *Server) answerWhileLoading(socketPerm os.FileMode) (stop func()) {
	isLoaded := make(chan struct{})
	var done sync.WaitGroup
	done.Go(func() {
		select {
		case <-isLoaded:
			return
		case <-time.After(loadingPortsAfter):
		}
		closePorts := srv.group.AnswerLoading(srv.listenWhileLoading(socketPerm))
		<-isLoaded
		closePorts()
	})
	return func() {
		close(isLoaded)
		done.Wait()
	}
}

// listenWhileLoading opens port, tls-port and the Unix socket. Package clients reports the errors,
// when it opens them in turn.
func (srv *Server) listenWhileLoading(socketPerm os.FileMode) (list []net.Listener) {
	view := srv.conf.View()
	if port := view.Int("port"); port != 0 {
		_, _ = members.ListenAt(view, port, func(l net.Listener, _ string) { list = append(list, l) })
	}
	if port := view.Int("tls-port"); port != 0 {
		_, _ = members.ListenAt(view, port, func(l net.Listener, _ string) { list = append(list, srv.certificates.active.Listener(l)) })
	}
	if path := view.String("unixsocket"); path != "" {
		if l, err := unixsocket.Listen(path, cmp.Or(os.FileMode(view.Int("unixsocketperm")), socketPerm)); err == nil {
			list = append(list, l)
		}
	}
	return list
}
