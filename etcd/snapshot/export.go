package snapshot

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

// revokedLeaseTTL is the TTL in seconds for a lease that was revoked while its keys were exported.
// etcd then deletes those keys right after its start.
const revokedLeaseTTL = 1

// buckets are those that every etcd has.
var buckets = []string{keyBucket, metaBucket, leaseBucket, authBucket, usersBucket, rolesBucket, "alarm", "cluster", "members",
	"members_removed"}

// Export writes the keys and leases of a Redoubt node to a new file that etcd's tools can restore.
// The keys are those of one revision, without their history. After an error no file is left.
//
// The snapshot is compacted at the following revision. At the revision itself etcd would accept a
// watch, and that watch would miss the deletions of the revision.
func (r *Remote) Export(path string, progress func(step string, done, total int64)) (report Report, err error) {
	if _, err := os.Lstat(path); err == nil {
		return report, fmt.Errorf("%s exists already", path)
	}
	partial, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".partial-*")
	if err != nil {
		return report, err
	}
	x := &exporter{onProgress: progress, ttlSecondsByLease: map[int64]int64{}}
	err = datadir.Replace(path, partial, func() error { return r.exportTo(x, partial) }, nil)
	return x.Report, err
}

// exportTo fills an empty file.
func (r *Remote) exportTo(x *exporter, file *os.File) (err error) {
	x.db, err = bbolt.Open(file.Name(), 0o600, &bbolt.Options{NoSync: true, FreelistType: bbolt.FreelistMapType})
	if err != nil {
		return err
	}
	err = r.session(func(ctx context.Context, alive func()) error {
		if err := x.copyKeys(ctx, pb.NewKVClient(r.conn), alive); err != nil {
			return err
		}
		return x.readLeases(ctx, pb.NewLeaseClient(r.conn), alive)
	})
	if err == nil {
		err = x.db.Update(x.finish)
	}
	if err = errors.Join(err, x.db.Close()); err != nil {
		return err
	}
	return appendChecksum(file)
}

type exporter struct {
	Report
	db                *bbolt.DB
	onProgress        func(step string, done, total int64)
	ttlSecondsByLease map[int64]int64 // seconds, by lease
	exportedBytes     int64           // of the keys and values so far
}

func (e *exporter) copyKeys(ctx context.Context, client pb.KVClient, alive func()) error {
	stream, err := client.RangeStream(ctx, &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
	for ; err == nil; alive() {
		var part *pb.RangeStreamResponse
		if part, err = stream.Recv(); err == nil {
			e.Revision = max(e.Revision, uint64(part.RangeResponse.GetHeader().GetRevision()))
			err = e.db.Update(func(tx *bbolt.Tx) error { return e.putKeys(tx, part.RangeResponse.GetKvs()) })
			e.onProgress("writing the snapshot", e.exportedBytes, 0)
		}
	}
	if err == io.EOF {
		return nil
	}
	return err
}

// putKeys numbers all keys consecutively, and uses those numbers as sub revisions. Clients cannot
// see sub revisions, so they only have to be distinct.
func (e *exporter) putKeys(tx *bbolt.Tx, list []*mvccpb.KeyValue) error {
	b, err := tx.CreateBucketIfNotExists([]byte(keyBucket))
	if err != nil {
		return err
	}
	for _, kv := range list {
		value, err := proto.Marshal(kv)
		if err == nil {
			err = b.Put(appendRevision(nil, uint64(kv.ModRevision), uint64(e.ChangeCount)), value)
		}
		if err != nil {
			return err
		}
		e.ChangeCount, e.exportedBytes = e.ChangeCount+1, e.exportedBytes+int64(len(value))
		if kv.Lease != 0 {
			e.ttlSecondsByLease[kv.Lease] = revokedLeaseTTL
		}
	}
	return nil
}

func (e *exporter) readLeases(ctx context.Context, client pb.LeaseClient, alive func()) error {
	all, err := client.LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
	if err != nil {
		return err
	}
	for _, lease := range all.Leases {
		reply, err := client.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: lease.ID})
		if err != nil {
			return err
		}
		e.ttlSecondsByLease[lease.ID] = max(reply.GrantedTTL, revokedLeaseTTL)
		alive()
	}
	return nil
}

// finish writes the leases and the compacted revision, from which etcd also takes its newest one.
func (e *exporter) finish(tx *bbolt.Tx) (err error) {
	for _, name := range buckets {
		if _, err := tx.CreateBucketIfNotExists([]byte(name)); err != nil {
			return err
		}
	}
	for _, id := range slices.Sorted(maps.Keys(e.ttlSecondsByLease)) {
		key := binary.BigEndian.AppendUint64(nil, uint64(id))
		if err := tx.Bucket([]byte(leaseBucket)).Put(key, appendLease(nil, id, e.ttlSecondsByLease[id])); err != nil {
			return err
		}
	}
	e.LeaseCount, e.CompactedRev = len(e.ttlSecondsByLease), e.Revision+1
	meta, compacted := tx.Bucket([]byte(metaBucket)), appendRevision(nil, e.CompactedRev, 0)
	return errors.Join(meta.Put([]byte(scheduledCompaction), compacted), meta.Put([]byte(finishedCompaction), compacted))
}

// appendChecksum appends the hash of a file that is open at its beginning.
func appendChecksum(f *os.File) error {
	sum := sha256.New()
	if _, err := io.Copy(sum, f); err != nil {
		return err
	}
	_, err := f.Write(sum.Sum(nil))
	return err
}
