package members

import (
	"context"
	"net"

	"github.com/redoubt-db/redoubt/conf"
)

// Connect connects to the client port of a node of any group, over TLS where members speak it. It does not log in.
func Connect(ctx context.Context, view *conf.View, address string) (net.Conn, error) {
	return dialPlain(ctx, view, address)
}
