package admin

import (
	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards"
)

// clusterCountKeysInSlot runs CLUSTER COUNTKEYSINSLOT.
func (nd clusterHandlers) clusterCountKeysInSlot(s *clients.Session, args [][]byte) resp.Value {
	n, ok := keyspace.ParseInt(args[2])
	switch {
	case !ok:
		return argv.ErrNotInteger
	case n < 0 || n >= slot.Count:
		return resp.Error("ERR Invalid slot")
	}
	return nd.readSlot(s, int(n), resp.Int(0), func(db uint32) (resp.Value, error) {
		count, err := nd.slotKeyCounter.Count(nd.Machine, db, int(n))
		return resp.Int(count), err
	})
}

// clusterGetKeysInSlot runs CLUSTER GETKEYSINSLOT.
func (nd clusterHandlers) clusterGetKeysInSlot(s *clients.Session, args [][]byte) resp.Value {
	n, ok := keyspace.ParseInt(args[2])
	limit, limitOK := keyspace.ParseInt(args[3])
	switch {
	case !ok || !limitOK:
		return argv.ErrNotInteger
	case n < 0 || n >= slot.Count || limit < 0:
		return resp.Error("ERR Invalid slot or number of keys")
	}
	return nd.readSlot(s, int(n), resp.Array(), func(db uint32) (resp.Value, error) {
		keys, err := shards.KeysInSlot(nd.Machine, db, int(n), limit)
		list := make([]resp.Value, len(keys))
		for i, key := range keys {
			list[i] = resp.Bulk(key)
		}
		return resp.Array(list...), err
	})
}

// readSlot runs scan on the pool for the session's database, once this node has applied all
// acknowledged writes. For a slot of another shard it replies with empty instead.
func (nd clusterHandlers) readSlot(s *clients.Session, n int, empty resp.Value, scan func(db uint32) (resp.Value, error)) resp.Value {
	peer := s.Peer()
	return s.RunOnPool(func() resp.Value {
		if !peer.AllowsStaleReads && nd.Writer.AwaitReadIndex() != nil {
			return commit.NoQuorum
		}
		if !nd.Machine.Slots().Serves(n) {
			return empty
		}
		v, err := scan(peer.DB)
		if err != nil {
			return resp.Error(err.Error())
		}
		return v
	})
}
