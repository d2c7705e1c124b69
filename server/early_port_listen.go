package server

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/clients/early"
	"github.com/redoubt-db/redoubt/internal/unixsocket"
	"github.com/redoubt-db/redoubt/members"
)

const (
	earlyPortAfter = 250 * time.Millisecond // a small node starts faster, and needs no early port
	earlyConnsMin  = 64                     // leaves other members some connections if maxclients is tiny
)

// openEarlyPort opens port, tls-port and the Unix socket, unless they are open. It reports only an
// error of the members' port. Package clients reports the others, when it opens them in turn.
func (srv *Server) openEarlyPort() (err error) {
	if srv.earlyPort != nil {
		return nil
	}
	view := srv.conf.View()
	var list []earlyListener
	for _, directive := range []string{"port", "tls-port"} {
		port := view.Int(directive)
		if port == 0 {
			continue
		}
		_, failure := members.ListenAt(srv.host.Network, view, port, func(l net.Listener, _ string) {
			if directive == "tls-port" {
				list = append(list, earlyListener{l, srv.certificates.active.Config})
			} else {
				list = append(list, earlyListener{Listener: l})
			}
		})
		if failure != nil && port == members.ClientPort(view) {
			err = fmt.Errorf("Could not create server TCP listening socket: %w", failure)
		}
	}
	if path := view.String("unixsocket"); path != "" && err == nil {
		if l, err := unixsocket.Listen(path, cmp.Or(os.FileMode(view.Int("unixsocketperm")), srv.socketPerm)); err == nil {
			list = append(list, earlyListener{Listener: l})
		}
	}
	connsMax := max(view.Int("maxclients"), earlyConnsMin)
	if srv.clientCapacity != nil { // the node needs descriptors to reach other members, and to open its files
		connsMax = srv.clientCapacity(connsMax)
	}
	srv.earlyPort = serveEarly(srv.group, srv.clients.Early.Waits, list, max(connsMax, 1))
	return err
}

func (srv *Server) closeEarlyPort() {
	if srv.earlyPort != nil {
		srv.earlyPort.close()
		srv.earlyPort = nil
	}
}

// openClientPorts gives the ports, and the connections that are open there, to package clients.
func (srv *Server) openClientPorts() (err error) {
	var list []*early.Client
	if srv.earlyPort != nil {
		list, srv.earlyPort = srv.earlyPort.handOver(), nil
	}
	srv.ownLogEnd = srv.replica.Info().LastLogIndex
	if srv.clientAddresses, err = srv.clients.Listen(srv.replica); err != nil {
		closeEarlyClients(list)
		return err
	}
	srv.clients.Early.Adopt(list)
	return nil
}

// openEarlyPortIfSlow opens it unless stop is called soon.
func (srv *Server) openEarlyPortIfSlow() (stop func()) {
	isLoaded := make(chan struct{})
	var done sync.WaitGroup
	done.Go(func() {
		select {
		case <-isLoaded:
		case <-time.After(earlyPortAfter):
			_ = srv.openEarlyPort() // package clients will report it
		}
	})
	return func() {
		close(isLoaded)
		done.Wait()
	}
}
