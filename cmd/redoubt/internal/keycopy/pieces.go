package keycopy

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/fromredis/redisdir"
	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/rdb"
)

// A large collection is built under a temporary name, and then renamed. The temporary key has a
// TTL, so an interrupted run leaves nothing for good. The TTL is set once, and afterward only
// extended. If a cache evicts the key, the next piece creates it without one, which shows the loss.

const (
	temporaryPrefix = "redoubt-restore:"
	temporaryTTL    = 5 * time.Minute
)

const errEvicted client.ErrorReply = "ERR the group has evicted the first part while the rest was being copied"

func (c *Copier) copyInPieces(k rdb.Key, pipe *client.Pipe) error {
	key := subject{db: k.DB, name: k.Name}
	if exists, err := call(pipe, command("EXISTS", k.Name)); err != nil || exists.Text == "1" && !c.Replaces { // only saves work
		return c.settle(key, false, err)
	}
	temporary := temporaryName(k.Name)
	isRestored := false
	err := sendPieces(pipe, rdb.Key{DB: k.DB, Name: temporary, Value: k.Value})
	if err == nil {
		isRestored, err = c.rename(pipe, temporary, k)
	}
	if !isRestored {
		_, _ = call(pipe, command("DEL", temporary)) // otherwise it expires
	}
	return c.settle(key, isRestored, err)
}

// temporaryName returns a new name in the slot of a key.
func temporaryName(key []byte) []byte {
	want := slot.Of(key)
	for tag := int64(0); ; tag++ {
		if slot.Of(decimal(tag)) == want {
			return fmt.Appendf(nil, "%s{%d}%s", temporaryPrefix, tag, rand.Text())
		}
	}
}

func sendPieces(pipe *client.Pipe, k rdb.Key) error {
	var refusal error // the pipe's goroutine owns it until Wait returns
	send := func(args [][]byte) error {
		return pipe.SendFunc(args, func(_ client.Reply, err error) error {
			refusal = cmp.Or(refusal, err)
			return nil
		})
	}
	var extendedAt time.Time
	err := redisdir.EmitKey(k, func(piece redisdir.Command) error {
		if err := send(piece.Args); err != nil || string(piece.Args[0]) == "DEL" || time.Since(extendedAt) < time.Second {
			return err
		}
		args := command("PEXPIRE", k.Name, decimal(temporaryTTL.Milliseconds()))
		if !extendedAt.IsZero() {
			args = append(args, []byte("XX"))
		}
		extendedAt = time.Now()
		return send(args)
	})
	if err = cmp.Or(err, pipe.Wait()); err != nil {
		return err
	}
	ttl, err := call(pipe, command("PTTL", k.Name))
	if err == nil && strings.HasPrefix(ttl.Text, "-") {
		err = errEvicted
	}
	return cmp.Or(refusal, err)
}

// rename gives the temporary key the name and the deadline of k, in one transaction.
func (c *Copier) rename(pipe *client.Pipe, temporary []byte, k rdb.Key) (isRestored bool, err error) {
	setDeadline, rename := command("PERSIST", temporary), command("RENAMENX", temporary, k.Name)
	if k.Deadline != 0 {
		setDeadline = command("PEXPIREAT", temporary, decimal(k.Deadline))
	}
	if c.Replaces {
		rename = command("RENAME", temporary, k.Name)
	}
	if _, err := call(pipe, command("MULTI")); err != nil {
		return false, err
	}
	var refusal error
	for _, args := range [][][]byte{setDeadline, rename, command("DEL", temporary)} {
		_, err := call(pipe, args)
		refusal = cmp.Or(refusal, err)
	}
	replies, err := call(pipe, command("EXEC"))
	switch {
	case refusal != nil || err != nil:
		return false, cmp.Or(refusal, err)
	case len(replies.List) != 3:
		return false, client.ErrReply
	case replies.List[1].Failed:
		return false, client.ErrorReply(replies.List[1].Text)
	}
	return c.Replaces || replies.List[1].Text == "1", nil
}
