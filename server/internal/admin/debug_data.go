package admin

import (
	"crypto/sha1"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"strconv"
	"sync"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// dataDigest is a signature of data. Equal data have equal digests, whatever their history, their
// revisions and their order in the store. Redis computes other digests.
type dataDigest [sha1.Size]byte

// add mixes a part into the digest. The order of the parts does not matter.
func (d *dataDigest) add(part dataDigest) {
	for i := range d {
		d[i] ^= part[i]
	}
}

func (d *dataDigest) hex() string { return hex.EncodeToString(d[:]) }

// digestOf returns the digest of a key's type and value. With withKey, it covers the database, the
// key's name and whether it has a deadline as well.
func digestOf(view *keyspace.View, it mvcc.Item, withKey bool) (d dataDigest) {
	h := sha1.New()
	var n [8]byte
	part := func(b []byte) {
		binary.BigEndian.PutUint64(n[:], uint64(len(b)))
		h.Write(n[:])
		h.Write(b)
	}
	if withKey {
		part(strconv.AppendUint(nil, uint64(view.Database()), 10))
		part(it.Key)
	}
	part([]byte(keyspace.TypeName(it.Type)))
	if it.Type.HasValue() {
		part(view.Value(it))
	} else {
		part(digestOfElements(view, it))
	}
	if withKey && view.Deadline(it) != 0 {
		part([]byte("expires"))
	}
	h.Sum(d[:0])
	return d
}

// digestOfElements returns the digest of a collection. The order of the elements counts only in a
// list; in other types it depends on the store.
func digestOfElements(view *keyspace.View, it mvcc.Item) []byte {
	c, ok, err := view.Elements(it.Key, it.Type)
	if !ok || err != nil {
		return nil
	}
	var all, one dataDigest
	h := sha1.New()
	rank := 0
	c.Ascend(0, func(e *mvcc.Element) bool {
		h.Reset()
		name := e.Name
		if it.Type == mvcc.List {
			name = strconv.AppendInt(nil, int64(rank), 10)
			rank++
		}
		h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(name))))
		h.Write(name)
		h.Write(view.ElementValue(&c, e))
		h.Sum(one[:0])
		all.add(one)
		return true
	})
	return all[:]
}

// digestChunk is the number of keys that debugDigest scans at a time.
const digestChunk = 1000

// debugDigest implements DEBUG DIGEST. It holds the store's read lock while it scans all keys, so
// that the digest describes a single revision. Writes wait meanwhile.
func (nd debugHandlers) debugDigest(s *clients.Session, _ [][]byte) resp.Value {
	return s.RunOnPool(func() resp.Value {
		if err := nd.Writer.Tick(); err != nil { // afterwards, due keys have expired and this node has applied all earlier writes
			return commit.NoQuorum
		}
		defer nd.Machine.RUnlock()
		if !nd.Machine.RLock() {
			return commit.NoQuorum
		}
		var sum dataDigest
		for _, db := range nd.Machine.Space().Store.View().Databases() {
			view := nd.Machine.View(db.Database, nd.Machine.LogTime(), true)
			for cursor := uint64(0); ; {
				cursor = view.Scan(cursor, digestChunk, nil, func(it mvcc.Item) { sum.add(digestOf(&view, it, true)) })
				if cursor == 0 {
					break
				}
			}
		}
		return resp.Simple(sum.hex())
	})
}

func debugDigestValue(s *clients.Session, args [][]byte) resp.Value {
	keys := argv.Clone(args[2:])
	s.Read(func(view *keyspace.View) resp.Value {
		list := make([]resp.Value, len(keys))
		for i, key := range keys {
			var d dataDigest
			if it, ok := view.Lookup(key); ok {
				d = digestOf(view, it, false)
			}
			list[i] = resp.Simple(d.hex())
		}
		return resp.Array(list...)
	})
	return resp.None
}

// Limits of DEBUG POPULATE.
const (
	populateMax         = 10_000_000 // keys
	populateInFlightMax = 4096       // writes that wait for their replies at a time
)

// debugPopulate implements DEBUG POPULATE. It does not change keys that exist already.
func (nd debugHandlers) debugPopulate(s *clients.Session, args [][]byte) resp.Value {
	count, err := strconv.ParseInt(string(args[2]), 10, 64)
	if err != nil || count < 0 || count > populateMax {
		return resp.Error("ERR value is out of range, must be positive")
	}
	prefix, size := "key", int64(0)
	if len(args) > 3 {
		prefix = string(args[3])
	}
	if len(args) > 4 {
		if size, err = strconv.ParseInt(string(args[4]), 10, 64); err != nil || size < 0 || size > nd.Conf.Bytes("proto-max-bulk-len") {
			return resp.Error("ERR value is out of range, must be positive")
		}
	}
	peer := s.Peer()
	return s.RunOnPool(func() resp.Value {
		if err := nd.populate(peer.ClientName, peer.DB, int(count), prefix, int(size)); err != nil {
			return commit.OutcomeUnknown
		}
		return resp.OK()
	})
}

func (nd debugHandlers) populate(client string, db uint32, count int, prefix string, size int) error {
	var pending sync.WaitGroup
	var failed sync.Once
	var err error
	slots := make(chan struct{}, populateInFlightMax)
	for i := range count {
		value := []byte("value:" + strconv.Itoa(i))
		if size > 0 {
			value = append(make([]byte, 0, size), value[:min(len(value), size)]...)[:size]
		}
		slots <- struct{}{}
		pending.Add(1)
		nd.Writer.SubmitFor(client, db, [][]byte{[]byte("SETNX"), []byte(prefix + ":" + strconv.Itoa(i)), value}, func(
			_ []byte, lost bool,
		) {
			if lost {
				failed.Do(func() { err = errNotPopulated })
			}
			<-slots
			pending.Done()
		})
	}
	pending.Wait()
	return err
}

var errNotPopulated = errors.New("server: not all keys were written")
