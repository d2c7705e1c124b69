package corpus

import (
	"errors"
	"net"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// Client is an Executor on one connection to a server.
type Client struct{ conn *wire.Conn }

// Dial connects to a server's address ("tcp" or "unix").
func Dial(network, address string) (*Client, error) {
	conn, err := net.Dial(network, address)
	if err != nil {
		return nil, err
	}
	return &Client{wire.New(conn)}, nil
}

// Close closes the connection.
func (c *Client) Close() error { return c.conn.Close() }

// Do sends a command and reads its reply.
func (c *Client) Do(args []string) (string, error) {
	c.conn.Append(args...)
	if err := c.conn.Flush(); err != nil {
		return "", err
	}
	r, err := c.conn.Read()
	return Print(r), err
}

// Proto sends HELLO.
func (c *Client) Proto(version int) error {
	got, err := c.Do([]string{"HELLO", strconv.Itoa(version)})
	if strings.HasPrefix(got, "(error)") {
		return errors.New(got)
	}
	return err
}
