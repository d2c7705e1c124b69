package corpus

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/test/wire"
)

// Client is an Executor on one connection to a server.
type Client struct {
	conn net.Conn
	in   *bufio.Reader
}

// Dial connects to a server's address ("tcp" or "unix") and deletes all its keys.
func Dial(network, address string) (*Client, error) {
	conn, err := net.Dial(network, address)
	if err != nil {
		return nil, err
	}
	c := &Client{conn: conn, in: bufio.NewReader(conn)}
	if got, err := c.Do([]string{"FLUSHALL"}); err != nil || got != "OK" {
		return nil, errors.Join(fmt.Errorf("FLUSHALL: %s", got), err, conn.Close())
	}
	return c, nil
}

// Close closes the connection.
func (c *Client) Close() error { return c.conn.Close() }

// Do sends a command and reads its reply.
func (c *Client) Do(args []string) (string, error) {
	if _, err := c.conn.Write(wire.AppendCommand(nil, args...)); err != nil {
		return "", err
	}
	r, err := readReply(c.in, 0)
	return r.print(""), err
}

// Proto sends HELLO.
func (c *Client) Proto(version int) error {
	got, err := c.Do([]string{"HELLO", strconv.Itoa(version)})
	if strings.HasPrefix(got, "(error)") {
		return errors.New(got)
	}
	return err
}
