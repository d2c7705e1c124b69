package keyspace

import (
	"errors"
	"math"
	"strings"

	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/shards/slot"
)

// A shard keeps the keys of all slots in the same databases. While slots move it also has keys that are not its own. Views hide those as they
// hide expired keys, and only the methods of this file change them.

// OriginMove is the client's name for changes that copy keys from another shard, or remove those that have moved away.
const OriginMove = "server: moving slots"

// UseSlots sets the table of a shard, or nil for a group that is alone. Only the state machine calls it, as it calls PutInForce.
func (s *Space) UseSlots(t *slot.Table) {
	s.slots, s.foreign = t, t.Foreign()
	s.wasShard.Store(t != nil || s.UserLine(ShardsUser) != "")
}

// Slots returns the table of the shard, or nil if the group is alone. It needs the store's read lock.
func (s *Space) Slots() *slot.Table { return s.slots }

// Slots is Space.Slots.
func (tx *Tx) Slots() *slot.Table { return tx.space.slots }

// Slots is Space.Slots. It is the present table, also for a view of the past.
func (v *View) Slots() *slot.Table { return v.space.slots }

// Past reports whether the view is one of AT.
func (v *View) Past() bool { return v.past }

// Foreign reports whether a key belongs to another shard. It needs the store's read lock.
func (s *Space) Foreign(key []byte) bool { return s.foreign != nil && s.foreign.HasKey(key) }

// ownLen is Len while there are keys of other shards. It has to look at all keys. On an event loop it counts those of other shards too.
func (v *View) ownLen() (n int) {
	if !v.mayLoad {
		v.need |= NeedLong
		return v.mv.Len(v.ks)
	}
	v.searchKeys()
	v.eachWith(nil, func(it *mvcc.Item) bool {
		if v.live(it) {
			n++
		}
		return true
	})
	return n
}

// Take repeats changes that another group has sent, of the keys of some slots, or of all keys if slots is nil: see mvcc.Tx.Take. After an error
// nothing has changed.
func (tx *Tx) Take(piece []byte, slots *slot.Set) error {
	mark, keys := tx.Mark(), mvcc.Choice{Databases: tx.Databases()}
	if slots != nil {
		keys.Wanted = slots.HasKey
	}
	err := tx.mv.Take(piece, keys, tx.restampHead)
	tx.Select(tx.db) // which may have been flushed
	if errors.Is(err, mvcc.ErrOrder) {
		tx.Rollback(mark)
	} else if err != nil {
		panic(&DiskError{err})
	}
	return err
}

// restampHead gives the head of a stream from another group a revision of this one, since WATCH
// compares it with those of the entries.
func (tx *Tx) restampHead(stream *mvcc.Item, e *mvcc.Element) {
	if e.Major != sideHead || !tx.Since(SemanticsOfRelease4) {
		return
	}
	var h streamHead
	h.decode(e.Value)
	c := StreamContent{c: tx.mv.Collection(*stream)}
	if old := c.head(); h.removed == old.removed { // XSETID, which does not break a WATCH
		h.at = old.at
	} else {
		h.at = tx.stamp()
	}
	e.Value = h.append(nil)
}

// NoteSlots tells followers of the log of changes which slots the shard has got and lost. It reports whether there were any.
func (tx *Tx) NoteSlots(had, has slot.Set) bool {
	if gone := had.Without(has); !gone.Empty() {
		tx.mv.Note(opGone, []byte(gone.String()))
	}
	if come := has.Without(had); !come.Empty() {
		tx.mv.Note(opCome, []byte(come.String()))
	}
	return had != has
}

// Pass passes over the revisions up to main: see mvcc.Tx.Pass.
func (tx *Tx) Pass(main uint64) {
	if main >= tx.mv.Revision().Main {
		tx.mv.Pass(main)
		tx.space.NoteOrigin(main, tx.now, []byte(OriginMove), "") // a start expects an origin for the newest revision
	}
}

// Sweep deletes a key if its slot is stale. It raises no event, since the key lives on elsewhere.
func (tx *Tx) Sweep(key []byte) {
	if t := tx.space.slots; t != nil && t.Stale.HasKey(key) {
		tx.mv.Delete(tx.ks, key)
	}
}

// Relay notes a message of PUBLISH for the other shards, if there are any.
func (tx *Tx) Relay(channel, message []byte) {
	if s := tx.space; s.slots != nil && s.relayBytes < relayBytesMax {
		before, size := s.relayed, s.relayBytes
		tx.undo = append(tx.undo, func() { s.relayed, s.relayBytes = before, size })
		s.relayed, s.relayBytes = append(before, string(channel), string(message)), size+len(channel)+len(message)+relayOverhead
	}
}

const (
	relayBytesMax = 32 << 20 // of one request; further messages stay in this shard
	relayOverhead = 32       // bytes that a message counts for in addition to its own
)

// TakeRelayed returns the channels and messages, in turn, that Relay has noted since the last call.
func (s *Space) TakeRelayed() (list []string) {
	list, s.relayed, s.relayBytes = s.relayed, nil, 0
	return list
}

// Common is what all shards copy from the first one. Each list has names and texts, sorted by name. These need not be UTF-8.
type Common struct {
	Users      [][2][]byte `json:"users"`
	Libraries  [][2][]byte `json:"libraries"`
	Directives [][2][]byte `json:"directives"`
}

// ShardsUser is the server's own line among the users that has the key with which shards log in to each other.
const ShardsUser = " shards"

// IsCommonUser reports whether all shards have a line of the users. The server's other lines belong to one group.
func IsCommonUser(name string) bool { return name == ShardsUser || !strings.HasPrefix(name, " ") }

// UseCommon makes the users, libraries and directives equal to those of the first shard. After an error the caller has to roll back.
func (tx *Tx) UseCommon(c *Common) error {
	for _, d := range c.Directives {
		tx.Configure(string(d[0]), string(d[1]))
	}
	if !tx.readOnly { // otherwise they are those of the server that the group follows
		tx.FlushLibraries()
		for _, l := range c.Libraries {
			if err := tx.PutLibrary(Library{string(l[0]), string(l[1])}); err != nil {
				return err
			}
		}
	}
	var changes []User
	stays := map[string]bool{}
	for _, u := range c.Users {
		name, line := string(u[0]), string(u[1])
		if stays[name] = true; IsCommonUser(name) && tx.UserLine(name) != line {
			changes = append(changes, User{name, line})
		}
	}
	there, serial := tx.space.Users()
	for _, u := range there {
		if IsCommonUser(u.Name) && !stays[u.Name] {
			changes = append(changes, User{Name: u.Name})
		}
	}
	return tx.ChangeUsers(serial, changes)
}

// readOwn is mvcc.ChangeReader.Read without the changes that move keys between shards. A follower of all shards would take those for new writes
// and for deletions. Only the notes of NoteSlots stay. As there, no call of fn means that the log is at its end.
func (r *ChangeReader) readOwn(s *Space, after mvcc.Revision, n, size int, fn func(*mvcc.Logged) error) (to uint64, err error) {
	if !s.wasShard.Load() {
		return r.log.Read(after, n, size, fn)
	}
	origins, main, moves := s.origins.Read(), uint64(0), false
	for shown, skipped := false, true; err == nil && skipped && !shown; after = (mvcc.Revision{Main: to, Sub: math.MaxUint32}) {
		skipped = false
		to, err = r.log.Read(after, n, size, func(l *mvcc.Logged) error {
			if l.Rev.Main != main {
				s.Store.RLock()
				main, moves = l.Rev.Main, origins.At(l.Rev.Main).Client == OriginMove
				s.Store.RUnlock()
			}
			if skipped = moves && !l.Note; skipped {
				return nil
			}
			shown = true
			return fn(l)
		})
	}
	return to, err
}
