// Package migrate answers MIGRATE, which sends keys to another server as RESTOREs, and then deletes
// them here:
//
//	dump k at revision 7 -- RESTORE k -- +OK -- log entry: DEL k if it is still at revision 7
//
// Clients may write to the keys meanwhile. A key that was written stays here with its new value.
// The other server has the old value, and the reply says so. MIGRATE does not send the key again,
// because clients may already use it on the other server.
//
// Each MIGRATE runs on one goroutine, which its session starts and waits for.
package migrate

import (
	"cmp"
	"errors"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/resp/words"
	"github.com/redoubt-db/redoubt/sm"
)

const (
	RunningMax     = 64          // concurrent MIGRATEs on this node; each has a key in memory, and waits for another server
	defaultTimeout = time.Second // the timeout if the client's is 0 or less
)

// Session is the connection that has sent a command.
type Session interface {
	DB() uint32
	// RunAfterReadIndex replies with the result of work, which it runs on a new goroutine when
	// this node has applied all acknowledged writes, or with the error that has prevented that.
	RunAfterReadIndex(work func(readErr error) resp.Value) resp.Value
	// Restore runs a command with the arguments of RESTORE as that command.
	Restore(args [][]byte) resp.Value

	// That goroutine calls the methods below.

	// ReadNow calls read, possibly more than once, with a view of this node's state.
	ReadNow(db uint32, read func(*keyspace.View) resp.Value) (errReply resp.Value)
	ClientName() string // as it is recorded with changes
}

// Sender runs the migrations of a node.
type Sender struct {
	Writer  *commit.Writer
	Running atomic.Int32
}

type sessionCommand = declare.Command[Session]

// Commands declares MIGRATE and RESTORE-ASKING.
func (sender *Sender) Commands() []sessionCommand {
	keys := command.KeysBy(migratedKeys).As("RW access delete")
	keys.First = 3
	keys.Last = 3
	keys.Step = 1
	keys = keys.WithSpecs(
		command.KeySpec{AccessFlags: "RW access delete", BeginIndex: 3},
		command.KeySpec{AccessFlags: "RW access delete incomplete", BeginKeyword: "KEYS", KeywordSearchFrom: -2, LastKeyOffset: -1})
	migrate := declare.WithComplexity("O(B) for B bytes in the keys, plus the time that the target takes.",
		declare.WithGroup("generic", declare.WithTip("nondeterministic_output", declare.Group("MIGRATE", "host port <key | \"\"> "+
			"destination-db timeout [COPY] [REPLACE] [AUTH password | AUTH2 username password] [KEYS key [key ...]]",
			"Sends keys to another server, and then deletes them here unless COPY is given.", "2.6.0", command.AtLeast(6),
			command.WriteFlag|command.Movable, acl.Keyspace|acl.Dangerous, sender.run))))
	migrate.Keys = keys
	restore := declare.WithGroup("generic",
		declare.Group("RESTORE-ASKING", "key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]",
			"Acts as RESTORE. A Redis Cluster node sends it during MIGRATE.", "3.0.0",
			command.AtLeast(4), command.WriteFlag|command.DenyOOM, acl.Keyspace|acl.Dangerous, Session.Restore))
	restore.Keys = command.KeyAt(1).As("OW update")
	return []sessionCommand{migrate, restore}
}

// migratedKeys returns the positions of the keys in args: the key argument, or the arguments after
// KEYS if the key argument is empty.
func migratedKeys(args [][]byte) (at []int) {
	if len(args) > 3 && len(args[3]) > 0 {
		return []int{3}
	}
	for i := 6; i < len(args); i++ {
		switch {
		case argv.Is(args[i], "AUTH"):
			i++
		case argv.Is(args[i], "AUTH2"):
			i += 2
		case argv.Is(args[i], "KEYS"):
			for i++; i < len(args); i++ {
				at = append(at, i)
			}
		}
	}
	return at
}

// migrateArgs is a parsed MIGRATE.
type migrateArgs struct {
	client.MigrationTarget
	keepSource bool // COPY: the keys are not deleted here
	replace    bool
	keys       [][]byte
}

func parseMigration(args [][]byte) (m migrateArgs, errReply resp.Value) {
	m.Address = net.JoinHostPort(string(args[1]), string(args[2]))
	m.keys = [][]byte{args[3]}
	for i := 6; i < len(args); i++ {
		remaining := len(args) - i - 1
		switch {
		case argv.Is(args[i], "COPY"):
			m.keepSource = true
		case argv.Is(args[i], "REPLACE"):
			m.replace = true
		case argv.Is(args[i], "AUTH") && remaining >= 1:
			m.Password = string(args[i+1])
			i++
		case argv.Is(args[i], "AUTH2") && remaining >= 2:
			m.User, m.Password = string(args[i+1]), string(args[i+2])
			i += 2
		case argv.Is(args[i], "KEYS"):
			if len(args[3]) > 0 {
				return m, resp.Error("ERR When using MIGRATE KEYS option, the key argument must be set to the empty string")
			}
			m.keys = args[i+1:]
			i = len(args)
		default:
			return m, argv.ErrSyntax
		}
	}
	timeout, ok := keyspace.ParseInt(args[5])
	db, ok2 := keyspace.ParseInt(args[4])
	if !ok || !ok2 {
		return m, argv.ErrNotInteger
	}
	m.DB, m.IOTimeout = db, time.Duration(min(timeout, int64(time.Hour/time.Millisecond)))*time.Millisecond
	if timeout <= 0 {
		m.IOTimeout = defaultTimeout
	}
	return m, resp.None
}

func (sender *Sender) run(s Session, args [][]byte) resp.Value {
	m, errReply := parseMigration(argv.Clone(args))
	if !errReply.IsNone() {
		return errReply
	}
	db, moves := s.DB(), &sender.Running
	if moves.Add(1) > RunningMax {
		moves.Add(-1)
		return resp.Error("BUSY " + strconv.Itoa(RunningMax) + " other clients of this node move keys; try again")
	}
	return s.RunAfterReadIndex(func(readErr error) resp.Value {
		defer moves.Add(-1)
		if readErr != nil {
			return commit.NoQuorum
		}
		return sender.migrate(s, &m, db)
	})
}

// dumpedKey is a key that was read to be sent.
type dumpedKey struct {
	guard     sm.WatchGuard
	payload   []byte // nil if the key does not exist
	ttlMillis int64  // milliseconds; 0 if the key does not expire
}

// migrate reads and sends one key after the other, so that only one is in memory at a time. The
// replies are read after the last key.
func (sender *Sender) migrate(s Session, m *migrateArgs, db uint32) resp.Value {
	var to *client.KeyMigrator
	var sent []sm.WatchGuard
	for _, key := range m.keys {
		d, errReply := dump(s, db, key)
		if !errReply.IsNone() {
			return errReply
		}
		if d.payload == nil {
			continue
		}
		if to == nil {
			var err error
			if to, err = client.Move(m.MigrationTarget); err != nil {
				return migrateErrorReply(err)
			}
			defer to.Close()
		}
		if err := to.Restore(d.guard.Key, d.payload, d.ttlMillis, m.replace); err != nil {
			return sender.finish(s, m, to, sent, err) // the keys before this one may have arrived
		}
		sent = append(sent, d.guard)
	}
	if to == nil {
		return resp.Simple("NOKEY")
	}
	return sender.finish(s, m, to, sent, to.Flush())
}

// dump reads a key, and makes a guard that fails if the key changes later.
func dump(s Session, db uint32, key []byte) (d dumpedKey, errReply resp.Value) {
	errReply = s.ReadNow(db, func(view *keyspace.View) resp.Value {
		d = dumpedKey{}
		it, ok := view.Lookup(key)
		if !ok {
			return resp.OK()
		}
		// before Dump, which may release the lock briefly: a write in between must fail the guard
		d.guard = sm.WatchGuard{DB: db, Key: key, ModRev: it.ModRev, RequiresExactRev: true}
		if ttl := view.TTL(it); ttl >= 0 {
			d.ttlMillis = max(ttl, 1)
		}
		d.payload, _ = view.Dump(key)
		return resp.OK()
	})
	return d, errReply
}

// finish reads the replies to the keys in sent, and deletes the keys here that the other
// server has accepted. err is the error of sending, or nil.
func (sender *Sender) finish(s Session, m *migrateArgs, to *client.KeyMigrator, sent []sm.WatchGuard, err error) resp.Value {
	var arrived []sm.WatchGuard
	errReply := resp.None
	for _, guard := range sent {
		_, readErr := to.Receive()
		if readErr != nil && !client.Refused(readErr) {
			err = cmp.Or(err, readErr)
			break
		}
		if readErr == nil {
			arrived = append(arrived, guard)
		} else if errReply.IsNone() {
			errReply = resp.Error("ERR Target instance replied with error: " + words.OneLine(readErr.Error()))
		}
	}
	changed := 0
	if !m.keepSource {
		var lost error
		if changed, lost = sender.deleteUnchanged(s.ClientName(), arrived); lost != nil {
			return resp.Error("TIMEOUT outcome unknown: the other server has the keys, and they may still be here")
		}
	}
	switch {
	case !errReply.IsNone():
		return errReply
	case err != nil:
		return migrateErrorReply(err)
	case changed > 0:
		return resp.Error("ERR " + strconv.Itoa(changed) +
			" of the keys were written here while they were sent: they stay, and the other server has them as they were before")
	}
	return resp.OK()
}

func migrateErrorReply(err error) resp.Value {
	var refused client.ErrorReply
	if errors.As(err, &refused) {
		return resp.Error("ERR Target instance replied with error: " + words.OneLine(string(refused)))
	}
	doing := "reading"
	var op *net.OpError
	if errors.As(err, &op) && op.Op != "read" {
		doing = "writing"
	}
	return resp.Error("IOERR error or timeout " + doing + " to target instance")
}

// deleteUnchanged deletes the keys that have not changed since their guards were made, each in a
// request of its own. It returns the number of keys that have changed. After an error it is unknown
// whether some keys were deleted.
func (sender *Sender) deleteUnchanged(client string, guards []sm.WatchGuard) (changed int, err error) {
	type outcome struct{ changed, failed bool }
	outcomes := make(chan outcome, len(guards))
	for _, g := range guards {
		body := sm.AppendMulti(nil, []sm.WatchGuard{g}, []sm.MultiCommand{{DB: g.DB, Args: [][]byte{[]byte("DEL"), g.Key}}})
		done := func(reply []byte, failed bool) {
			outcomes <- outcome{changed: !failed && string(reply) == "*-1\r\n", failed: failed}
		}
		sender.Writer.SubmitEncoded(client, len(body), func(dst []byte) []byte { return append(dst, body...) }, done)
	}
	for range guards {
		switch o := <-outcomes; {
		case o.failed:
			err = commit.ErrUndecided
		case o.changed:
			changed++
		}
	}
	return changed, err
}
