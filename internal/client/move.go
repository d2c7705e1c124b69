package client

import (
	"bufio"
	"net"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/resp"
)

// MigrationTarget is a database of another server, to which keys are moved.
type MigrationTarget struct {
	Address        string
	User, Password string // without User, the default user; without either, no AUTH is sent
	DB             int64
	IOTimeout      time.Duration // for each read or write, not for the whole transfer
}

// KeyMigrator restores keys at a MigrationTarget. Its caller receives the replies, one for each
// key.
type KeyMigrator struct {
	*Conn
	out *bufio.Writer
}

const (
	pieceBytes = 64 << 10 // must be written within one timeout
	statusMax  = 64 << 10 // bytes of a reply: a target answers OK or an error
)

// Move connects to a target.
func Move(to MigrationTarget) (*KeyMigrator, error) {
	conn, err := net.DialTimeout("tcp", to.Address, to.IOTimeout)
	if err != nil {
		return nil, err
	}
	timed := &deadlineConn{conn, to.IOTimeout}
	m := &KeyMigrator{NewConn(timed), bufio.NewWriterSize(timed, pieceBytes)}
	m.replyBytesMax = statusMax
	first := [][]string{{"SELECT", strconv.FormatInt(to.DB, 10)}}
	switch {
	case to.User != "":
		first = append([][]string{{"AUTH", to.User, to.Password}}, first...)
	case to.Password != "":
		first = append([][]string{{"AUTH", to.Password}}, first...)
	}
	for _, args := range first {
		if _, err := m.Do(to.IOTimeout, args...); err != nil {
			m.Close()
			return nil, err
		}
	}
	return m, nil
}

// Restore sends a key with its DUMP payload. ttl is in milliseconds; 0 means no expiry. Part of the
// command may stay buffered until Flush.
func (m *KeyMigrator) Restore(key, payload []byte, ttl int64, replace bool) error {
	args := [][]byte{[]byte("RESTORE"), key, strconv.AppendInt(nil, ttl, 10), payload}
	if replace {
		args = append(args, []byte("REPLACE"))
	}
	head := resp.AppendHeader(nil, '*', len(args))
	for _, a := range args {
		head = resp.AppendHeader(head, '$', len(a))
		if _, err := m.out.Write(head); err != nil {
			return err
		}
		if _, err := m.out.Write(a); err != nil {
			return err
		}
		head = append(head[:0], "\r\n"...)
	}
	_, err := m.out.Write(head)
	return err
}

// Flush sends what Restore has buffered.
func (m *KeyMigrator) Flush() error { return m.out.Flush() }

// deadlineConn applies a timeout to each read and to each piece of a write, not to the whole
// transfer.
type deadlineConn struct {
	net.Conn
	timeout time.Duration
}

func (c *deadlineConn) Read(b []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(c.timeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}

func (c *deadlineConn) Write(b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		if err = c.SetWriteDeadline(time.Now().Add(c.timeout)); err != nil {
			return n, err
		}
		var wrote int
		wrote, err = c.Conn.Write(b[n:min(len(b), n+pieceBytes)])
		n += wrote
	}
	return n, err
}
