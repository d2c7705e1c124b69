package client

import (
	"bufio"
	"net"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/resp"
)

// Target is a database of another server, to which keys are moved.
type Target struct {
	Address        string
	User, Password string // Password alone is the default user's; none is no AUTH
	DB             int64
	Within         time.Duration // in which each piece has to leave or arrive, however long all of them take
}

// Mover restores keys at a Target. Its caller receives the replies, one for each key.
type Mover struct {
	*Conn
	out *bufio.Writer
}

const (
	pieceBytes = 64 << 10 // that have to leave within the time
	statusMax  = 64 << 10 // bytes of a reply: a target answers OK or an error
)

// Move connects to a target.
func Move(to Target) (*Mover, error) {
	conn, err := net.DialTimeout("tcp", to.Address, to.Within)
	if err != nil {
		return nil, err
	}
	patient := &patientConn{conn, to.Within}
	m := &Mover{Over(patient), bufio.NewWriterSize(patient, pieceBytes)}
	m.most = statusMax
	first := [][]string{{"SELECT", strconv.FormatInt(to.DB, 10)}}
	switch {
	case to.User != "":
		first = append([][]string{{"AUTH", to.User, to.Password}}, first...)
	case to.Password != "":
		first = append([][]string{{"AUTH", to.Password}}, first...)
	}
	for _, args := range first {
		if _, err := m.Do(to.Within, args...); err != nil {
			m.Close()
			return nil, err
		}
	}
	return m, nil
}

// Restore sends a key, as DUMP gives it. ttl is in milliseconds; 0 is for ever. Some of it may stay here until Flush.
func (m *Mover) Restore(key, payload []byte, ttl int64, replace bool) error {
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

// Flush sends what Restore has kept.
func (m *Mover) Flush() error { return m.out.Flush() }

// patientConn waits for each piece as long as the timeout says, however long all of them take.
type patientConn struct {
	net.Conn
	within time.Duration
}

func (c *patientConn) Read(b []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(c.within)); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}

func (c *patientConn) Write(b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		if err = c.SetWriteDeadline(time.Now().Add(c.within)); err != nil {
			return n, err
		}
		var wrote int
		wrote, err = c.Conn.Write(b[n:min(len(b), n+pieceBytes)])
		n += wrote
	}
	return n, err
}
