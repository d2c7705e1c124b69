package keyspace

import (
	"bytes"
	"strconv"

	"github.com/redoubt-db/redoubt/mvcc"
)

// In addition to its changes, a request has messages: those of PUBLISH, and keyspace notifications,
// in the order in which its commands raised them. They take no revision and no row. Right after
// each change, the operation raises the event with Redis' name and class, in the order of Redis'
// notifications:
//
//	added := ...                                  // HSET h a 1 on an absent h
//	tx.Notify(ClassNew, "new", key)               // only if the key did not exist before
//	tx.Notify(ClassHash, "hset", key)
//	...
//	tx.Notify(ClassHash, "hdel", key)             // HDEL of the last field
//	tx.Notify(ClassGeneric, "del", key)           // the key is deleted with it
//
// Put and Delete do not know the command, so they raise only "new" and "expired". Code that writes
// in another way has to raise "new" as well. If notifications are off, or this node has no
// subscribers, Notify is a single comparison.

// EventClass is a class of notifications, or a set of them. Each has a letter in
// notify-keyspace-events.
type EventClass uint16

// The classes of events. The letters K and E are not classes: they select the channels for events.
const (
	ClassGeneric EventClass = 1 << iota // g: commands of any type: del, expire, rename_from
	ClassString                         // $
	ClassList                           // l
	ClassSet                            // s
	ClassHash                           // h
	ClassZSet                           // z
	ClassExpired                        // x: a key reached its deadline
	ClassEvicted                        // e: a key was evicted for maxmemory
	ClassStream                         // t
	ClassModule                         // d: commands on JSON documents
	ClassNew                            // n: a key was created
	ClassMiss                           // m: a read found no key

	toKeyspace // K: __keyspace@<db>__:<key>, with the event as the message
	toKeyevent // E: __keyevent@<db>__:<event>, with the key as the message

	classesAll = ClassGeneric | ClassString | ClassList | ClassSet | ClassHash | ClassZSet | ClassExpired | ClassEvicted |
		ClassStream | ClassModule // A
)

// classLetters has the letters of notify-keyspace-events, each at the position of its bit.
const classLetters = "g$lshzxetdnmKE"

// The beginnings of the channels of events.
const (
	keyspacePrefix = "__keyspace@"
	keyeventPrefix = "__keyevent@"
)

// missEvent is the only event of ClassMiss.
const missEvent = "keymiss"

// Limits of the messages between two calls of TakeMessages.
const (
	messagesMax        = 1 << 20 // messages; with more, the node disconnects its subscribers, as it does a slow one
	messageBufferBytes = 64 << 10
)

// PubSubMessage is a message for the subscribers of a channel.
type PubSubMessage struct {
	Channel, Payload []byte
	EntryIndex       uint64 // of the log entry that has raised it, once that is executed
	IsEvent          bool   // a keyspace event that every member raises, unlike keymiss
	Sharded          bool   // of SPUBLISH, for subscribers by SSUBSCRIBE
	MarksReport      bool   // no message, but the position of this node's report: see ReportSubscribers
	survivesRollback bool   // the message is sent even if the command is rolled back
}

// pubSubQueue holds the messages of requests that the server has not taken yet.
type pubSubQueue struct {
	messages     []PubSubMessage
	backingBuf   []byte // backing array of the messages, or only of the newest ones
	droppedCount int
}

// parseClasses reads a value of notify-keyspace-events. Without K or E it selects nothing.
func parseClasses(value string) (c EventClass) {
	for _, letter := range value {
		if letter == 'A' {
			c |= classesAll
		}
		for i, known := range classLetters {
			if letter == known {
				c |= 1 << i
			}
		}
	}
	if c&(toKeyspace|toKeyevent) == 0 {
		return 0
	}
	return c
}

// RaisesEvents reports whether keyspace notifications are on. It needs the store's read lock.
func RaisesEvents(s *Space) bool { return s.notifyClasses != 0 }

// SetHasSubscribers records whether this node has any subscribers. If it has none, requests skip
// their messages; their changes stay the same. It needs the store's lock.
func (s *Space) SetHasSubscribers(hasSubscribers bool) {
	s.hasSubscribers = hasSubscribers
}

// TakeMessages returns the messages of the requests committed so far, in order, and how many were
// lost because there were too many. They belong to the caller. Only the applier may call it,
// between requests.
func (s *Space) TakeMessages() (list []PubSubMessage, lost int) {
	list, lost = s.pendingMessages.messages, s.pendingMessages.droppedCount
	s.pendingMessages = pubSubQueue{}
	if len(list) > messagesMax {
		return list[:messagesMax], lost + len(list) - messagesMax
	}
	return list, lost
}

// StampMessages gives the messages of the entry that was just executed its index. Only the applier
// may call it.
func StampMessages(s *Space, entryIndex uint64) {
	list := s.pendingMessages.messages
	for i := len(list) - 1; i >= 0 && list[i].EntryIndex == 0; i-- {
		list[i].EntryIndex = entryIndex
	}
}

// republish adds the messages of a request that has run in the background. Its result does not say
// which of them are events, so their channels decide.
func republish(tx *Tx, list []PubSubMessage) {
	q := &tx.space.pendingMessages
	before := len(q.messages)
	for _, m := range list {
		tx.Publish(m.Channel, m.Payload, m.Sharded)
	}
	for i := before; i < len(q.messages); i++ {
		m := &q.messages[i]
		m.IsEvent = !m.Sharded && (bytes.HasPrefix(m.Channel, []byte(keyspacePrefix)) || bytes.HasPrefix(m.Channel, []byte(keyeventPrefix)))
	}
}

// rollback drops the messages from index before on, except those about missing keys.
func (q *pubSubQueue) rollback(before int) {
	for i := min(before, len(q.messages)); i < len(q.messages); i++ {
		if q.messages[i].survivesRollback {
			q.messages[before] = q.messages[i]
			before++
		}
	}
	q.truncate(before)
}

// truncate drops all messages from index before on.
func (q *pubSubQueue) truncate(before int) {
	if before < len(q.messages) {
		clear(q.messages[before:])
		q.messages = q.messages[:before]
	}
}

// Notify raises an event for a key in the selected database. It copies what it needs.
func (tx *Tx) Notify(class EventClass, event string, key []byte) {
	if tx.notifyClasses&class != 0 {
		tx.raise(tx.db, event, key)
	}
}

// NotifyIn is Notify for a key of another database.
func (tx *Tx) NotifyIn(db uint32, class EventClass, event string, key []byte) {
	if tx.notifyClasses&class != 0 {
		tx.raise(db, event, key)
	}
}

// notifyKeyspace is Notify for callers that know only the keyspace. If no database is bound to
// that, it does nothing.
func (tx *Tx) notifyKeyspace(ks mvcc.KeyspaceID, class EventClass, event string, key []byte) {
	if tx.notifyClasses&class == 0 {
		return
	}
	if ks == tx.keyspace {
		tx.raise(tx.db, event, key)
		return
	}
	for _, b := range tx.storeTx.View().Databases() {
		if b.Keyspace == ks {
			tx.raise(b.Database, event, key)
			return
		}
	}
}

// raise is separate from Notify, so that the compiler can inline the comparison there.
func (tx *Tx) raise(db uint32, event string, key []byte) {
	tx.space.pendingMessages.addEvent(tx.notifyClasses, db, event, key)
}

// addEvent adds an event's messages for the channels selected in classes.
func (q *pubSubQueue) addEvent(classes EventClass, db uint32, event string, key []byte) {
	before := len(q.messages)
	if classes&toKeyspace != 0 {
		q.add(false, func(b []byte) []byte { return append(appendChannel(b, keyspacePrefix, db), key...) },
			func(b []byte) []byte { return append(b, event...) })
	}
	if classes&toKeyevent != 0 {
		q.add(false, func(b []byte) []byte { return append(appendChannel(b, keyeventPrefix, db), event...) },
			func(b []byte) []byte { return append(b, key...) })
	}
	for i := before; i < len(q.messages); i++ {
		q.messages[i].IsEvent, q.messages[i].survivesRollback = event != missEvent, event == missEvent
	}
}

func appendChannel(b []byte, kind string, db uint32) []byte {
	return append(strconv.AppendUint(append(b, kind...), uint64(db), 10), "__:"...)
}

// NotifyMisses makes the view raise events for keys that reads do not find, for the subscribers of
// the node that answers. In a request they join its other messages; otherwise Misses returns them.
// It does nothing if there are no subscribers or class m is off.
func (v *View) NotifyMisses(hasSubscribers, inRequest bool) {
	switch {
	case !hasSubscribers || v.historical || v.space.notifyClasses&ClassMiss == 0:
	case inRequest:
		v.keyMissEvents = &v.space.pendingMessages
	default:
		v.keyMissEvents = &pubSubQueue{}
	}
}

// Misses returns the messages gathered because of NotifyMisses.
func (v *View) Misses() []PubSubMessage {
	if v.keyMissEvents == nil {
		return nil
	}
	return v.keyMissEvents.messages
}

// Publish sends a message to the subscribers of a channel on all nodes, once the request is
// committed. It copies both strings.
func (tx *Tx) Publish(channel, payload []byte, sharded bool) {
	if tx.space.hasSubscribers {
		tx.space.pendingMessages.add(sharded, func(b []byte) []byte { return append(b, channel...) },
			func(b []byte) []byte { return append(b, payload...) })
	}
}

// add appends a message. Its bytes stay valid when more messages are added.
func (q *pubSubQueue) add(sharded bool, channel, payload func([]byte) []byte) {
	if len(q.messages) > messagesMax { // with one too many, the result of a scratch space shows the loss
		q.droppedCount++
		return
	}
	if cap(q.backingBuf) > messageBufferBytes && len(q.backingBuf) > cap(q.backingBuf)/2 {
		q.backingBuf = nil // a new array, without copying the old one
	}
	from := len(q.backingBuf)
	q.backingBuf = channel(q.backingBuf)
	middle := len(q.backingBuf)
	q.backingBuf = payload(q.backingBuf)
	end := len(q.backingBuf)
	q.messages = append(q.messages, PubSubMessage{
		Channel: q.backingBuf[from:middle:middle], Payload: q.backingBuf[middle:end:end], Sharded: sharded,
	})
}
