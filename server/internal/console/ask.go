package console

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
)

// readOnly lists all commands that the console sends. None changes anything, and none walks over a whole database or collection without a limit.
func readOnly() []string {
	return []string{"CLIENT SETNAME", "CLIENT NO-TOUCH", "SELECT", "READONLY",
		"RAFT MEMBERS", "RAFT INFO", "RAFT ALARM LIST", "RAFT FIGURES", "RAFT SHARD LIST", "INFO", "SLOWLOG GET",
		"CONFIG GET SLOWLOG-LOG-SLOWER-THAN", "CONFIG GET QUOTA-BYTES", "CONFIG GET HISTORY-MAX-AGE",
		"SCAN", "HISTORY", "REVISION KEY", "TYPE", "PTTL", "GETRANGE", "HSCAN", "SSCAN", "LRANGE", "ZRANGE", "XRANGE",
		"HGET", "ZSCORE", "SISMEMBER", "STRLEN", "HLEN", "LLEN", "SCARD", "ZCARD", "XLEN", "DBSIZE", "MEMORY USAGE"}
}

// mayAsk tells whether a command is in that list. AT may be in front of it.
func mayAsk(args []string) bool {
	if len(args) > 2 && strings.EqualFold(args[0], "AT") {
		args = args[2:]
	}
	for _, words := range readOnly() {
		allowed := strings.Fields(words)
		if len(args) >= len(allowed) && strings.EqualFold(strings.Join(args[:len(allowed)], " "), words) {
			return true
		}
	}
	return false
}

// asker sends the commands of one question over one connection.
type asker struct {
	conn *client.Conn
	ctx  context.Context
	err  error // of the connection; nothing is asked after it
}

// ask opens a connection to this node. If stale is set, reads need no quorum, and return what this node has.
func (c *Console) ask(ctx context.Context, db int, stale bool) (*asker, error) {
	conn, err := c.node.Dial()
	if err != nil {
		return nil, err
	}
	a := &asker{conn: conn, ctx: ctx}
	setup := [][]string{{"CLIENT", "SETNAME", "console"}, {"CLIENT", "NO-TOUCH", "ON"}, {"SELECT", strconv.Itoa(db)}}
	if stale {
		setup = append(setup, []string{"READONLY"})
	}
	for _, args := range setup {
		if _, err := a.do(args...); err != nil {
			a.close()
			return nil, err
		}
	}
	return a, nil
}

// askOther opens a connection to another member.
func (c *Console) askOther(ctx context.Context, address string) (*asker, error) {
	conn, err := c.node.DialMember(ctx, address)
	if err != nil {
		return nil, err
	}
	a := &asker{conn: conn, ctx: ctx}
	if _, err := a.do("CLIENT", "SETNAME", "console"); err != nil && !client.Refused(err) { // members of older versions refuse it
		a.close()
		return nil, err
	}
	return a, nil
}

func (a *asker) close() { a.conn.Close() }

func (a *asker) do(args ...string) (client.Reply, error) {
	if !mayAsk(args) {
		return client.Reply{}, fmt.Errorf("the console may not send %s", args[0])
	}
	within := commandMax
	if end, ok := a.ctx.Deadline(); ok {
		within = min(within, time.Until(end))
	}
	if a.err == nil {
		a.err = a.ctx.Err()
	}
	if a.err != nil {
		return client.Reply{}, a.err
	}
	r, err := a.conn.Do(within, args...)
	if err != nil && !client.Refused(err) {
		a.err = err
	}
	return r, err
}

// at asks for the state as of a revision; 0 is now.
func (a *asker) at(revision uint64, args ...string) (client.Reply, error) {
	if revision == 0 {
		return a.do(args...)
	}
	return a.do(append([]string{"AT", strconv.FormatUint(revision, 10)}, args...)...)
}

// number asks for an integer.
func (a *asker) number(revision uint64, args ...string) (int64, error) {
	r, err := a.at(revision, args...)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(r.Text, 10, 64)
}
