// Package early has what package clients shares with the early port of package server: how long
// commands wait while a node starts, and the connections that pass from one to the other.
// clients/startup_wait.go has the rules. The package starts no goroutine.
package early

import (
	"crypto/tls"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/internal/sockets"
	"github.com/redoubt-db/redoubt/resp"
)

const (
	// Patience outlasts an election, and the forming of a group whose nodes start together.
	Patience = 3 * time.Second
	// InfoPatience is below the timeouts of clients, and outlasts the loading of a million keys.
	InfoPatience = time.Second
	// RetryInterval is the time after which a waiting command is tried again.
	RetryInterval = 50 * time.Millisecond
)

// LoadingInfo has the fields of INFO that clients read to wait for a server. Anybody may see them.
var LoadingInfo = resp.BulkString("# Persistence\r\nloading:1\r\nasync_loading:0\r\nloading_eta_seconds:1\r\n")

// AsksWhetherLoading reports whether a command is an INFO whose reply would include LoadingInfo.
func AsksWhetherLoading(args [][]byte) bool {
	return argv.Is(args[0], "INFO") && (len(args) == 1 || slices.ContainsFunc(args[1:], func(section []byte) bool {
		return slices.Contains([]string{"persistence", "default", "all", "everything"}, strings.ToLower(string(section)))
	}))
}

// Client is a connection of the early port.
type Client struct {
	Conn  *sockets.EarlyConn
	Login []byte // the last AUTH that has got OK, as it was sent; nil if there is none
	Input []byte // what it has sent and got no reply to
}

// NewClient takes an accepted socket. config is nil without TLS.
func NewClient(socket net.Conn, config *tls.Config) *Client {
	return &Client{Conn: sockets.NewEarlyConn(socket, config)}
}

// Sessions is what a node's startup needs from package clients.
type Sessions struct {
	// Waits reports whether a command waits instead of getting LOADING. Only this function may be
	// called before the service listens.
	Waits func(args [][]byte) bool
	Adopt func([]*Client) // gives each a session
	Retry func()          // tries the waiting commands at once, and returns after that
}
