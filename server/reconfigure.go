package server

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/conf"
)

// This file checks changes of directives at run time, and puts them into effect.

// errStartupOnly refuses a change of a directive that Redis can change at run time, but that this
// server reads only at startup.
var (
	errStartupOnly = errors.New("this directive is read when the server starts; change the configuration file and restart")
)

// reviewConf refuses changes that are not possible at run time. changed leaves out the directives
// that keep their value, except those that name TLS files.
func (srv *Server) reviewConf(next *conf.View, changed []string) (culprit string, err error) {
	tlsChecked := false
	for _, name := range changed {
		d, _ := next.Lookup(name)
		switch {
		case d.Name == "port" && !canListen(next):
			return name, errors.New("Unable to listen on this port. Check server logs.")
		case d.Name == "maxclients" && next.Int("maxclients") < 1:
			return name, fmt.Errorf("argument must be between 1 and %d inclusive", d.Max)
		case d.Name == "maxclients" && srv.clientCapacity != nil && srv.clientCapacity(next.Int("maxclients")) < next.Int("maxclients"):
			return name, fmt.Errorf("The operating system is not able to handle the specified number of clients, try with %d",
				srv.clientCapacity(next.Int("maxclients")))
		case d.StartOnly:
			return name, errStartupOnly
		case isTLS(d.Name) && !tlsChecked:
			if err := srv.reviewTLS(next); err != nil {
				return name, err
			}
			tlsChecked = true
		}
	}
	return "", nil
}

// isTLS reports whether a change of the directive makes the server read all TLS files again, as in
// Redis. Files are read even if their names stay the same.
func isTLS(name string) bool { return strings.HasPrefix(name, "tls-") }

// reviewTLS reads the files that the new settings name. If that fails, it refuses the change, and
// the present certificates stay in use.
func (srv *Server) reviewTLS(next *conf.View) error {
	if err := srv.certificates.active.Prepare(next); err != nil {
		srv.log.Warn("CONFIG SET: TLS stays as it was", "err", err)
		return errors.New("Unable to update TLS configuration. Check server logs.")
	}
	return nil
}

// canListen reports whether the port is free. If it is not, CONFIG SET answers with the same error
// as Redis.
func canListen(next *conf.View) bool {
	port := next.Int("port")
	if port == 0 {
		return true
	}
	l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.FormatInt(port, 10)))
	if err != nil {
		return false
	}
	l.Close()
	return true
}

// applyConf puts changed directives of the node into effect. Packages clients and commit subscribe
// to their own.
func (srv *Server) applyConf(changed []string) {
	view := srv.conf.View()
	if slices.ContainsFunc(changed, isTLS) {
		srv.certificates.active.Use()
		srv.certificates.wake()
	}
	if slices.Contains(changed, "requirepass") && !srv.users.GroupSupportsUsers() {
		srv.users.SetLocalPassword(view.String("requirepass"))
	}
	if srv.replica != nil && (slices.Contains(changed, "heartbeat-interval") || slices.Contains(changed, "election-timeout")) {
		srv.log.Info("heartbeat-interval and election-timeout take effect when this member restarts")
	}
	if srv.replica != nil && slices.Contains(changed, "read-consistency") {
		srv.replica.SetLeases(view.String("read-consistency") == "lease")
	}
	if srv.maintenance != nil {
		srv.maintenance.wake()
	}
	if srv.machine != nil && slices.ContainsFunc(changed, limitsData) {
		srv.memory.enforce()
	}
}
