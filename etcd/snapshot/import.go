package snapshot

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"runtime/debug"
	"slices"
	"time"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

const (
	database     = 0       // receives the keys
	progressKeys = 1 << 12 // changes between two calls of Import.OnProgress
)

// Import reads a snapshot into a new store: the history with its revisions, the leases and the
// users.
type Import struct {
	PasswordsByUser map[string]string                    // by user; etcd's hashes cannot be converted, only checked
	OnProgress      func(step string, done, total int64) // may be nil

	Report
}

// Report says what a snapshot contains.
type Report struct {
	Revision, CompactedRev uint64
	ChangeCount            int64 // versions and deletions of keys
	LeaseCount, UserCount  int
	Warnings               []string // what could not be carried over
}

func (r *Report) warn(format string, args ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, args...))
}

// Fill imports the file. After an error the store must not be used.
func (im *Import) Fill(store *mvcc.Store, path string) error {
	im.progress("checking the snapshot")
	if err := verifyChecksum(path); err != nil {
		return err
	}
	return store.FillHistory(func(f *mvcc.HistoryLoader) (newest, compacted uint64, err error) {
		err = view(path, func(tx *bbolt.Tx) error { return im.read(tx, f) })
		if errors.Is(err, mvcc.ErrHistory) {
			err = fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		return im.Revision, im.CompactedRev, err
	})
}

func (im *Import) progress(step string) {
	if im.OnProgress != nil {
		im.OnProgress(step, 0, 0)
	}
}

// view runs read on a database. The checksum only shows that the file is what etcd sent. If etcd's
// own file was damaged, bbolt panics or reads outside of its mapping.
func view(path string, read func(*bbolt.Tx) error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("%w: its pages cannot be read: %v", ErrDamaged, reason)
		}
	}()
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	defer db.Close()
	return db.View(read)
}

// forEach visits a bucket that may be missing.
func forEach(tx *bbolt.Tx, bucket string, visit func(k, v []byte) error) error {
	if b := tx.Bucket([]byte(bucket)); b != nil {
		return b.ForEach(visit)
	}
	return nil
}

func (im *Import) read(tx *bbolt.Tx, f *mvcc.HistoryLoader) error {
	meta := tx.Bucket([]byte(metaBucket))
	if meta == nil || tx.Bucket([]byte(keyBucket)) == nil {
		return fmt.Errorf("%w: it is the database of another program", ErrDamaged)
	}
	for _, name := range []string{finishedCompaction, scheduledCompaction} {
		if v := meta.Get([]byte(name)); v != nil {
			main, _, _, err := parseRevision(v)
			if err != nil {
				return err
			}
			im.CompactedRev = max(im.CompactedRev, main)
		}
	}
	im.Revision = max(im.CompactedRev, 1) // an empty etcd is at revision 1
	users, err := im.readUsers(tx)
	if err != nil {
		return err
	}
	keyspace.FillUsers(f, users)
	leases, err := im.readLeases(tx, f)
	if err != nil {
		return err
	}
	return im.readKeys(tx, f, leases)
}

func (im *Import) readLeases(tx *bbolt.Tx, f *mvcc.HistoryLoader) (ids map[int64]bool, err error) {
	ids = map[int64]bool{}
	err = forEach(tx, leaseBucket, func(_, v []byte) error {
		id, ttl, err := parseLease(v)
		switch {
		case err != nil:
			return err
		case id <= 0:
			return fmt.Errorf("lease %d cannot be imported, because its ID is not positive; revoke it in etcd first", id)
		}
		ids[id] = true
		return keyspace.FillLease(f, uint64(id), 1000*min(max(ttl, 1), keyspace.LeaseTTLMax/1000))
	})
	im.LeaseCount = len(ids)
	return ids, err
}

func (im *Import) readKeys(tx *bbolt.Tx, f *mvcc.HistoryLoader, leases map[int64]bool) error {
	createSubs := map[string]uint32{} // etcd stores only the main revision of a creation; 0 is left out
	orphans := map[string]int64{}     // keys whose newest version so far names a lease that does not exist
	var kv mvccpb.KeyValue
	err := forEach(tx, keyBucket, func(k, v []byte) error {
		main, sub, deletion, err := parseRevision(k)
		if err != nil {
			return err
		}
		if proto.Unmarshal(v, &kv) != nil || sub > math.MaxUint32 {
			return fmt.Errorf("%w: the change at revision %d cannot be read", ErrDamaged, main)
		}
		im.Revision = max(im.Revision, main)
		if len(kv.Key) == 0 { // etcdutl's --bump-revision writes such a placeholder
			return nil
		}
		im.ChangeCount++
		if im.ChangeCount%progressKeys == 0 {
			im.progress(fmt.Sprintf("reading revision %d", main))
		}
		rev := mvcc.Revision{Main: main, Sub: uint32(sub)}
		if delete(orphans, string(kv.Key)); deletion || kv.Version == 1 {
			delete(createSubs, string(kv.Key))
		}
		switch {
		case deletion:
			return f.Delete(database, kv.Key, rev)
		case kv.ModRevision != int64(main) || kv.Version <= 0:
			return fmt.Errorf("%w: version %d of %.100q at revision %d has the mod revision %d", ErrDamaged, kv.Version, kv.Key, main,
				kv.ModRevision)
		case kv.Version == 1 && sub > 0:
			createSubs[string(kv.Key)] = rev.Sub
		}
		it := mvcc.Item{Key: kv.Key, Value: kv.Value, Version: uint64(kv.Version), ModRev: rev,
			CreateRev: mvcc.Revision{Main: uint64(kv.CreateRevision), Sub: createSubs[string(kv.Key)]}}
		it.LeaseID = uint64(kv.Lease)
		if kv.Lease != 0 && !leases[kv.Lease] {
			orphans[string(kv.Key)] = kv.Lease
		}
		return f.Put(database, &it)
	})
	if err != nil || len(orphans) == 0 {
		return err
	}
	return im.adoptOrphans(f, orphans)
}

// adoptOrphans recreates the leases that live keys name and that the snapshot lacks. In etcd such
// keys never expire, so the leases get the longest TTL.
func (im *Import) adoptOrphans(f *mvcc.HistoryLoader, orphans map[string]int64) error {
	for _, key := range slices.Sorted(maps.Keys(orphans)) {
		id := orphans[key]
		if id < 0 {
			return fmt.Errorf("key %.100q cannot be imported, because the ID of its lease is negative; delete it in etcd first", key)
		}
		im.warn("key %.100q has the lease %x, which does not exist: the key never expires unless that lease is revoked", key, id)
		if err := keyspace.FillLease(f, uint64(id), keyspace.LeaseTTLMax); err != nil {
			return err
		}
	}
	return nil
}
