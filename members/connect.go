package members

import (
	"context"
	"net"

	"github.com/redoubt-db/redoubt/conf"
)

// Connect connects to the client port of a node of any group, over TLS if members use it. It does
// not authenticate.
func Connect(ctx context.Context, view *conf.View, address string) (net.Conn, error) {
	return dialPlain(ctx, view, address)
}
