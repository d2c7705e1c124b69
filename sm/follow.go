package sm

import (
	"encoding/binary"
	"fmt"
	"strconv"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// A group may follow a server of Redis. Its leader gets the stream of commands that such a server sends to its replicas, and proposes them. The leader may
// be lost at any moment, and its last proposals may still come through when the next one is at work already. So each request that follows says where in the
// stream it begins and ends, and is applied only if the state is exactly where it begins:
//
//	run 4, from 100 to 131: INCR n      the state is at 100: n is 1, and the state is at 131
//	run 4, from 100 to 131: INCR n      proposed twice: refused
//	run 4, from 160 to 190: INCR n      131 to 160 was lost: refused
//	RUN                                 a new leader takes over: run 5 begins at 131
//	run 4, from 131 to 160: INCR n      the old leader's: refused
//
// The place is written in the same Pebble batch as the changes. A copy of all data works in the same way: it counts its requests in place of bytes. If the source is another
// group, the places of its stream are its revisions.

// Phase is how far a group is with following.
type Phase uint8

const (
	FollowNobody   Phase = iota // and never did
	FollowAwaiting              // nothing of the source is here yet
	FollowCopying               // a part of the source's data is here
	FollowStream                // the data are those that the source had at a place in its stream
	FollowEnded                 // it followed once; the data are its own
	phaseEnd
)

// Followed is the server that a group follows, and how far.
type Followed struct {
	Phase   Phase
	Source  string // its host:port
	Run     uint64 // rises whenever a leader takes over
	History string // FollowStream: what the source calls the history that its stream belongs to
	Offset  uint64 // FollowStream: the place in that stream; FollowCopying: requests applied
	DB      uint32 // FollowStream: the database that the stream has selected
}

// Active reports whether the group follows, so that it refuses writes of its own clients.
func (f *Followed) Active() bool { return f.Phase != FollowNobody && f.Phase != FollowEnded }

// Followed returns the server that the group follows. Any goroutine may call it.
func (m *Machine) Followed() Followed {
	if f := m.followed.Load(); f != nil {
		return *f
	}
	return Followed{}
}

// Follows reports whether the group follows a server. Any goroutine may call it.
func (m *Machine) Follows() bool {
	f := m.followed.Load()
	return f != nil && f.Active()
}

// Heard returns how many requests that follow this process has applied. Any goroutine may call it.
func (m *Machine) Heard() uint64 { return m.heard.Load() }

// AppendFollowed appends a request that follows: ops take the state from one place of run to the next. db is selected behind them.
func AppendFollowed(dst []byte, run, from, to uint64, db uint32, ops []Op) []byte {
	dst = append(dst, requestFollowed)
	for _, n := range []uint64{run, from, to, uint64(db), uint64(len(ops))} {
		dst = binary.AppendUvarint(dst, n)
	}
	for i := range ops {
		dst = appendCommand(append(dst, opCommand), ops[i].DB, ops[i].Args)
	}
	return dst
}

// Replies to requests that are refused.
var (
	Overtaken  = resp.Error("OVERTAKEN the group is at another place of the stream by now")
	copyingNow = resp.Error("LOADING Redoubt is copying the data of the server that it follows")
	readOnly   = resp.Error("READONLY You can't write against a read only replica.")
)

// followed runs a request that follows: all of its commands, or, if one fails, none.
func (x *execution) followed(tx *keyspace.Tx, op *LocalOp) error {
	run, from, to, db, ops := x.d.followedHead()
	if x.d.bad {
		return errDamaged
	}
	f := &x.m.follow
	answer := resp.OK()
	if run != f.Run || from != f.Offset || f.Phase != FollowCopying && f.Phase != FollowStream {
		answer = Overtaken
	}
	var mark keyspace.Mark
	tx.Follow()
	tx.MarkIn(&mark)
	x.follows = true
	defer func() { x.follows = false }()
	for range ops {
		if kind := x.d.byte(); kind != opCommand && !x.d.bad {
			return fmt.Errorf("sm: op of kind %d, which is unknown: %w", kind, ErrNewer)
		}
		var in uint32
		in, x.args = x.d.command(x.args[:0])
		if x.d.bad {
			return errDamaged
		}
		if answer.IsError() {
			continue
		}
		tx.Select(in)
		v, err := x.command(tx, nil) // as if nobody waited, so that all members see the same
		if err != nil {
			return err
		}
		if v.IsError() {
			tx.Rollback(mark)
			answer = x.notFollowed(v)
		}
	}
	if !answer.IsError() {
		f.Offset, f.DB = to, db
		x.m.moved = true
		x.m.heard.Add(1)
	}
	if op != nil {
		x.local.Out = answer.Append(x.local.Out, op.Proto)
	}
	return nil
}

// notFollowed returns the reply to a request whose present command has failed with v.
func (x *execution) notFollowed(v resp.Value) resp.Value {
	if string(x.args[0]) == TakeCommand {
		return v
	}
	return resp.Error(fmt.Sprintf("ERR %.40q of the key %.100q: %s", x.args[0], x.args[min(1, len(x.args)-1)], v.Text()))
}

func (d *decoder) followedHead() (run, from, to uint64, db uint32, ops int) {
	return d.uvarint(), d.uvarint(), d.uvarint(), d.database(), d.count(opSizeMin)
}

// refuses returns the reply to a command that may not run while the group follows, or none.
func (x *execution) refuses(spec *command.Spec) resp.Value {
	own := spec.Flags&(command.Internal|command.Undoable) == command.Internal || spec.Name == "COMPACT" // it does not change the present data
	switch f := &x.m.follow; {
	case !f.Active() || x.follows || own:
		return resp.None
	case f.Phase == FollowCopying && spec.Flags&command.Loading == 0:
		return copyingNow
	case spec.Writes():
		return readOnly
	}
	return resp.None
}

// FollowCommand is the internal command that says which server the group follows, and which leader's turn it is:
//
//	" FOLLOW" BEGIN host:port                        the group follows, or goes on with another server
//	" FOLLOW" END                                    it takes writes from now on
//	" FOLLOW" RUN                                    a leader takes over; it answers the number of its run
//	" FOLLOW" COPY run                               a copy begins: all data are removed
//	" FOLLOW" COPIED run requests history place db   it is whole, and the stream goes on from that place
//	" FOLLOW" HISTORY run history                    the source has another name for the history
const FollowCommand = " FOLLOW"

// hasData answers BEGIN of a group that has something to lose.
var hasData = resp.Error("ERR this group has data of its own, which those of another server would replace: remove them with FLUSHALL and FUNCTION FLUSH first, or start a new group")

// follow is FollowCommand.
func (x *execution) follow(tx *keyspace.Tx) resp.Value {
	c, f := &x.write, &x.m.follow
	c.Reset(x.args, tx, resp.RESP2)
	args := c.Len() - 2
	if args < 0 || !tx.Since(keyspace.SemanticsOfFollowing) {
		return command.WrongArity(FollowCommand)
	}
	x.m.moved = true
	switch {
	case c.Is(1, "BEGIN") && args == 1:
		if !f.Active() {
			if !tx.Vacant() {
				return hasData
			}
			*f = Followed{Phase: FollowAwaiting, Run: f.Run}
		}
		f.Source = string(c.At(2))
		f.Run++
		return resp.OK()
	case !f.Active():
		return Overtaken
	case c.Is(1, "END") && args == 0:
		if f.Phase == FollowCopying { // a part is of no use to anybody
			tx.Vacate()
		}
		f.Phase = FollowEnded
		f.Run++
		x.m.copying.Store(false)
		return resp.OK()
	case c.Is(1, "RUN") && args == 0:
		f.Run++
		return resp.Int(int64(f.Run))
	}
	if args == 0 || string(c.At(2)) != strconv.FormatUint(f.Run, 10) {
		return Overtaken
	}
	switch {
	case c.Is(1, "COPY") && args == 1:
		tx.Vacate()
		f.Phase, f.Offset, f.DB, f.History = FollowCopying, 0, 0, ""
		x.m.copying.Store(true)
	case c.Is(1, "COPIED") && args == 5:
		requests, err := c.Unsigned(3)
		place, err2 := c.Unsigned(5)
		db, err3 := c.Unsigned(6)
		if err != nil || err2 != nil || err3 != nil || db > databaseMax || f.Phase != FollowCopying || requests != f.Offset {
			return Overtaken
		}
		f.Phase, f.Offset, f.DB, f.History = FollowStream, place, uint32(db), string(c.At(4))
		x.m.copying.Store(false)
	case c.Is(1, "HISTORY") && args == 2 && f.Phase == FollowStream:
		f.History = string(c.At(3))
	default:
		return Overtaken
	}
	return resp.OK()
}

// TakeCommand is the internal command that brings the data of another group. It is applied only in a request that follows.
//
//	" TAKE" ROWS piece                     a piece of an mvcc.Page
//	" TAKE" LIBRARIES [name code ...]      these replace all libraries of functions
const TakeCommand = " TAKE"

// take is TakeCommand.
func (x *execution) take(tx *keyspace.Tx) resp.Value {
	var err error
	switch args := x.args[1:]; {
	case !x.follows || !tx.Since(keyspace.SemanticsOfCopies):
		return command.WrongArity(TakeCommand)
	case len(args) == 2 && string(args[0]) == "ROWS":
		err = tx.Take(args[1], nil)
	case len(args)%2 == 1 && string(args[0]) == "LIBRARIES":
		tx.FlushLibraries()
		for i := 1; i < len(args) && err == nil; i += 2 {
			err = tx.PutLibrary(keyspace.Library{Name: string(args[i]), Code: string(args[i+1])})
		}
	default:
		return command.WrongArity(TakeCommand)
	}
	if err != nil {
		return resp.Error(err.Error())
	}
	return resp.OK()
}

// FollowFile has a state that was filled just now (see Options.Fill) take requests that follow, from place 0 of run 1 on. They are the commands of a file. As on a
// server that reads its own file, no key ends at its deadline before " FOLLOW" END.
func FollowFile(store *mvcc.Store, path string) error {
	b, f := store.Begin(), Followed{Phase: FollowStream, Source: path, Run: 1}
	b.SetMeta(followName, f.append(nil))
	return b.Commit(0)
}

// The m row of what is followed is followFormat, phase, run, offset and database, and source and history behind their lengths: varints.
const (
	followName   = "follow"
	followFormat = 1
)

// tellPlace puts the place into the batch that has the changes up to it, and lets others see it.
func (m *Machine) tellPlace() {
	if m.moved {
		m.moved = false
		f := m.follow
		m.batch.SetMeta(followName, f.append(nil))
		m.followed.Store(&f)
	}
}

// useFollowed makes f the Machine's.
func (m *Machine) useFollowed(f Followed) {
	m.follow, m.moved = f, false
	m.followed.Store(&f)
	m.copying.Store(f.Phase == FollowCopying)
}

func (f *Followed) append(dst []byte) []byte {
	dst = append(dst, followFormat, byte(f.Phase))
	for _, n := range []uint64{f.Run, f.Offset, uint64(f.DB)} {
		dst = binary.AppendUvarint(dst, n)
	}
	for _, s := range []string{f.Source, f.History} {
		dst = append(binary.AppendUvarint(dst, uint64(len(s))), s...)
	}
	return dst
}

// decodeFollowed reads what append wrote; nothing is the row of a store that has none.
func decodeFollowed(row []byte) (f Followed, err error) {
	if row == nil {
		return f, nil
	}
	d := decoder{b: row}
	if format := d.byte(); format != followFormat {
		return f, fmt.Errorf("sm: a followed server of format %d, where %d is known: %w", format, followFormat, ErrNewer)
	}
	f.Phase = Phase(d.byte())
	f.Run, f.Offset, f.DB = d.uvarint(), d.uvarint(), d.database()
	f.Source, f.History = string(d.bytes()), string(d.bytes())
	if d.bad || d.left() > 0 || f.Phase >= phaseEnd {
		return f, fmt.Errorf("sm: damaged row of the followed server: % x", row)
	}
	return f, nil
}

// forgetFollowed lets what a backup holds stand for itself. A part of another server's data does not.
func forgetFollowed(meta map[string][]byte) error {
	f, err := decodeFollowed(meta[followName])
	if err == nil && f.Phase == FollowCopying {
		err = fmt.Errorf("sm: only a part of the data of %s had been copied; there is nothing whole here", f.Source)
	}
	delete(meta, followName)
	return err
}
