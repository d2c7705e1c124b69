// Package keycopy copies the keys of an RDB file into a running group, for redoubt restore --to.
//
// Each key appears with one write, and that write decides whether the key is missing: RESTORE, or
// RENAMENX for a collection that is too large for one request. So nothing that a client writes
// meanwhile is lost, no client sees a part of a key, and a second run finishes what the first has
// left. The package starts no goroutine, but the pipes call it from theirs.
package keycopy

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/rdb"
)

const (
	// wholeBytesMax is the size of the largest collection that goes in one request.
	wholeBytesMax = 4 << 20

	// expiryMargin is the least time that a key must have left. RESTORE REPLACE with a deadline
	// that has passed would delete the current key.
	expiryMargin = time.Second

	problemsMax = 10 // in Counts
)

// Target is the connections to a group, or to all shards of a cluster.
type Target interface {
	Select(db uint32) error         // returns when the database is selected
	PipeOf(key []byte) *client.Pipe // in the selected database
	FirstPipe() *client.Pipe
	Wait() error
}

// Counts say what has become of the keys.
type Counts struct {
	Restored, Existing, Expired int64
	Indexes                     int64    // search indexes that were missing
	Failed                      int64    // keys and indexes that the group has refused
	Problems                    []string // the first few of those, with the reason
}

// Copier copies files, one at a time.
type Copier struct {
	Target       Target
	Replaces     bool             // existing keys are overwritten
	IsDryRun     bool             // nothing is written
	TakesIndexes bool             // missing search indexes are created
	Now          func() time.Time // by the group's clock
	IntoDB       *uint32          // unless it is nil, all keys go to this database

	// OnExisting, unless it is nil, is called for each key that is kept, one call at a time.
	OnExisting func(db int, key []byte)

	selectedDB    int
	skipsIndex    bool // the index that the file is defining is not created
	payloadBuffer []byte

	mu     sync.Mutex
	counts Counts
}

// Counts may be called while Copy runs.
func (c *Copier) Counts() Counts {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.counts
}

// Copy returns when the group has answered for all keys of the file. It stops at an error that is
// not about one key, such as a full disk.
func (c *Copier) Copy(file io.Reader) error {
	c.selectedDB = -1
	visit := rdb.Visitor{DecodeModules: true, Key: c.copyKey}
	if c.TakesIndexes {
		visit.IndexCommand = c.defineIndex
	}
	if err := rdb.ReadFile(file, visit); err != nil {
		return err
	}
	return c.Target.Wait()
}

func (c *Copier) use(db int) error {
	if db == c.selectedDB {
		return nil
	}
	c.selectedDB = db
	return c.Target.Select(uint32(db))
}

func (c *Copier) copyKey(k rdb.Key) error {
	if !keepUnexpired(&k, c.Now().Add(expiryMargin).UnixMilli()) {
		c.count(&c.counts.Expired)
		return nil
	}
	if c.IntoDB != nil {
		k.DB = int(*c.IntoDB)
	}
	if err := c.use(k.DB); err != nil {
		return err
	}
	pipe, subject := c.Target.PipeOf(k.Name), subject{db: k.DB, name: k.Name}
	if c.IsDryRun {
		return pipe.SendFunc(command("EXISTS", k.Name), func(r client.Reply, err error) error {
			return c.settle(subject, r.Text == "0" || c.Replaces, err)
		})
	}
	c.payloadBuffer = rdb.AppendPlainDump(c.payloadBuffer[:0], k.Value)
	if len(c.payloadBuffer) > wholeBytesMax && hasElements(k.Value) {
		c.payloadBuffer = nil
		return c.copyInPieces(k, pipe)
	}
	args := command("RESTORE", k.Name, decimal(k.Deadline), c.payloadBuffer, []byte("ABSTTL"))
	if c.Replaces {
		args = append(args, []byte("REPLACE"))
	}
	return pipe.SendFunc(args, func(_ client.Reply, err error) error {
		if codeOf(err) == "BUSYKEY" {
			return c.settle(subject, false, nil)
		}
		return c.settle(subject, true, err)
	})
}

// keepUnexpired removes the fields of a hash whose deadline is at most now, and reports whether
// anything is left of the key.
func keepUnexpired(k *rdb.Key, now int64) bool {
	hasPassed := func(deadline int64) bool { return deadline != 0 && deadline <= now }
	k.Value.Hash = slices.DeleteFunc(k.Value.Hash, func(f rdb.Field) bool { return hasPassed(f.Deadline) })
	return !hasPassed(k.Deadline) && (k.Value.Type != rdb.Hash || len(k.Value.Hash) > 0)
}

func hasElements(v *rdb.Value) bool {
	return v.Type != rdb.String && v.Type != rdb.JSON && v.Type != rdb.Bloom
}

// defineIndex runs a command that belongs to an index, if that index was missing.
func (c *Copier) defineIndex(args [][]byte) error {
	if err := c.use(0); err != nil {
		return err
	}
	pipe, name := c.Target.FirstPipe(), args[1]
	switch string(args[0]) {
	case "FT.CREATE":
		list, err := call(pipe, command("FT._LIST"))
		c.skipsIndex = err != nil || slices.ContainsFunc(list.List, func(r client.Reply) bool { return r.Text == string(name) })
		if !c.skipsIndex && !c.IsDryRun {
			_, err = call(pipe, args)
			c.skipsIndex = err != nil
		}
		if !c.skipsIndex {
			c.count(&c.counts.Indexes)
		}
		return c.noteRefusal(subject{name: name, isIndex: true}, err)
	case "FT.ALIASUPDATE": // an alias that stands for another index by now stays
		args[0] = []byte("FT.ALIASADD")
	}
	if c.skipsIndex || c.IsDryRun {
		return nil
	}
	_, err := call(pipe, args)
	if err != nil && strings.Contains(err.Error(), "Alias already exists") {
		return nil
	}
	return c.noteRefusal(subject{name: name, isIndex: true}, err)
}

// subject is a key or an index.
type subject struct {
	db      int
	name    []byte
	isIndex bool
}

func (s subject) String() string {
	if s.isIndex {
		return fmt.Sprintf("the index %.100q", s.name)
	}
	return fmt.Sprintf("%.100q in database %d", s.name, s.db)
}

// settle counts a key for which the group has answered.
func (c *Copier) settle(key subject, isRestored bool, err error) error {
	switch {
	case err != nil:
		return c.noteRefusal(key, err)
	case isRestored:
		c.count(&c.counts.Restored)
	default:
		c.mu.Lock()
		defer c.mu.Unlock()
		c.counts.Existing++
		if c.OnExisting != nil {
			c.OnExisting(key.db, key.name)
		}
	}
	return nil
}

// noteRefusal counts an error that concerns only its subject, and returns any other. Errors about
// the group have codes of their own, such as OOM. Most errors of search have no code.
func (c *Copier) noteRefusal(s subject, err error) error {
	if code := codeOf(err); code == strings.ToUpper(code) && code != "ERR" && code != "NOPERM" {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts.Failed++
	if len(c.counts.Problems) < problemsMax {
		c.counts.Problems = append(c.counts.Problems, fmt.Sprintf("%s: %.200s", s, err))
	}
	return nil
}

func (c *Copier) count(n *int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	*n++
}

// codeOf returns the first word of an error reply, or "" for any other error.
func codeOf(err error) string {
	var reply client.ErrorReply
	errors.As(err, &reply)
	code, _, _ := strings.Cut(string(reply), " ")
	return code
}

// call sends a command, and waits for its reply.
func call(pipe *client.Pipe, args [][]byte) (reply client.Reply, refusal error) {
	err := pipe.SendFunc(args, func(r client.Reply, err error) error {
		reply, refusal = r, err
		return nil
	})
	if err == nil {
		err = pipe.Wait()
	}
	if err != nil {
		return client.Reply{}, err
	}
	return reply, refusal
}

func command(name string, args ...[]byte) [][]byte { return append([][]byte{[]byte(name)}, args...) }

func decimal(n int64) []byte { return strconv.AppendInt(nil, n, 10) }
