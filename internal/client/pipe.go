package client

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/resp"
)

const (
	pipeBytesMax    = 16 << 20 // of commands that are not answered yet
	pipeIdleTimeout = time.Minute
)

// Pipe sends commands without waiting for each reply. It is not safe for concurrent use.
type Pipe struct {
	conn *Conn
	out  *bufio.Writer
	buf  []byte

	mu              sync.Mutex
	replyArrived    sync.Cond
	unanswered      []pendingCommand
	unansweredBytes int
	err             error // of the first command that failed, or of the connection
}

type pendingCommand struct {
	onReply func(Reply, error) error
	bytes   int
}

// Pipe begins a Pipe. From now on the connection must not be used for anything else.
func (conn *Conn) Pipe() *Pipe {
	p := &Pipe{conn: conn, out: bufio.NewWriterSize(conn.netConn, 256<<10)}
	p.replyArrived.L = &p.mu
	_ = conn.ClearDeadline() // of AUTH; the first write reports a closed connection
	go p.read()
	return p
}

// Send sends a command. name identifies it in errors. The returned error may belong to an earlier
// command.
func (p *Pipe) Send(name string, args [][]byte) error {
	return p.SendFunc(args, func(_ Reply, err error) error {
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	})
}

// SendFunc is Send with a function that receives the reply, or the ErrorReply, on the pipe's
// goroutine. If that returns an error, the pipe fails with it.
func (p *Pipe) SendFunc(args [][]byte, onReply func(Reply, error) error) error {
	p.buf = resp.AppendHeader(p.buf[:0], '*', len(args))
	for _, a := range args {
		p.buf = resp.AppendBulk(p.buf, a)
	}
	if err := p.awaitCapacity(len(p.buf)); err != nil {
		return err
	}
	p.mu.Lock()
	if len(p.unanswered) == 0 { // the time without commands does not count
		_ = p.conn.netConn.SetReadDeadline(time.Now().Add(pipeIdleTimeout)) // Write reports a closed connection
	}
	p.unanswered = append(p.unanswered, pendingCommand{onReply, len(p.buf)})
	p.unansweredBytes += len(p.buf)
	p.mu.Unlock()
	_, err := p.out.Write(p.buf)
	return p.cause(err)
}

// cause prefers the reader's error to that of a write, which the reader has then interrupted.
func (p *Pipe) cause(writeErr error) error {
	if writeErr == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return cmp.Or(p.err, writeErr)
}

// awaitCapacity waits until a command of this size may be sent.
func (p *Pipe) awaitCapacity(size int) error {
	p.mu.Lock()
	full := p.err == nil && p.unansweredBytes > 0 && p.unansweredBytes+size > pipeBytesMax
	p.mu.Unlock()
	if full {
		if err := p.Flush(); err != nil {
			return err
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.err == nil && p.unansweredBytes > 0 && p.unansweredBytes+size > pipeBytesMax {
		p.replyArrived.Wait()
	}
	return p.err
}

// Flush sends the commands that are still buffered.
func (p *Pipe) Flush() error { return p.cause(p.out.Flush()) }

// Wait returns when all commands are answered, with the first error.
func (p *Pipe) Wait() error {
	if err := p.Flush(); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.err == nil && len(p.unanswered) > 0 {
		p.replyArrived.Wait()
	}
	return p.err
}

// read consumes replies until the connection is closed or a command fails.
func (p *Pipe) read() {
	for {
		err := p.conn.netConn.SetReadDeadline(time.Now().Add(pipeIdleTimeout))
		var reply Reply
		if err == nil {
			reply, err = p.conn.Receive()
		}
		p.mu.Lock()
		if len(p.unanswered) == 0 {
			if err == nil {
				err = ErrReply // an unsolicited reply
			}
			var netErr interface{ Timeout() bool }
			if errors.As(err, &netErr) && netErr.Timeout() {
				p.mu.Unlock()
				continue // nothing was sent for a while
			}
			p.err = errors.Join(p.err, err)
		} else {
			if err == nil || Refused(err) {
				p.err = p.unanswered[0].onReply(reply, err)
			} else {
				p.err = fmt.Errorf("the connection to %s has failed (%w); redoubt status shows the group's state", p.conn.errorPrefix, err)
			}
			p.unansweredBytes -= p.unanswered[0].bytes
			p.unanswered = p.unanswered[1:]
		}
		failed := p.err != nil
		p.replyArrived.Broadcast()
		p.mu.Unlock()
		if failed {
			_ = p.conn.netConn.SetWriteDeadline(time.Now()) // a server that has stopped reading must not block the sender
			return
		}
	}
}
