package snapshot

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/redoubt-db/redoubt/mvcc"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// snapshotWith writes a snapshot with one row and a correct checksum.
func snapshotWith(t *testing.T, bucket string, key, value []byte) string {
	path := filepath.Join(t.TempDir(), "snapshot.db")
	db := must(bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true}))
	must(0, errors.Join(db.Update(func(tx *bbolt.Tx) error {
		if bucket != "foreign" {
			must(tx.CreateBucket([]byte(metaBucket)))
			must(tx.CreateBucket([]byte(keyBucket)))
		}
		return must(tx.CreateBucketIfNotExists([]byte(bucket))).Put(key, value)
	}), db.Close()))
	content := must(os.ReadFile(path))
	sum := sha256.Sum256(content)
	must(0, os.WriteFile(path, append(content, sum[:]...), 0o600))
	return path
}

func TestDamagedRowsAreReported(t *testing.T) {
	revision, garbage := appendRevision(nil, 2, 0), []byte{0xff}
	version := func(mod, lease int64) []byte {
		return must(proto.Marshal(&mvccpb.KeyValue{Key: []byte("k"), CreateRevision: 2, ModRevision: mod, Version: 1, Lease: lease}))
	}
	for _, c := range []struct {
		bucket     string
		key, value []byte
		want       string // in the error or the warnings
	}{
		{keyBucket, revision, version(2, 0), "<nil> []"},
		{keyBucket, revision, nil, "<nil> []"},
		{keyBucket, revision, version(2, 7), "never expires"},
		{keyBucket, revision, version(2, -7), "lease is negative"},
		{keyBucket, revision, version(3, 0), "has the mod revision 3"},
		{keyBucket, revision, garbage, "revision 2 cannot be read"},
		{keyBucket, garbage, version(2, 0), "is not a revision"},
		{metaBucket, []byte(finishedCompaction), garbage, "is not a revision"},
		{leaseBucket, garbage, garbage, "a lease cannot be read"},
		{leaseBucket, garbage, appendLease(nil, -7, 60), "not positive"},
		{rolesBucket, []byte("r"), garbage, `role "r" cannot be read`},
		{usersBucket, []byte("u"), garbage, `user "u" cannot be read`},
		{keyBucket, appendRevision(nil, 1, 0), version(1, 0), ErrDamaged.Error() + ": " + mvcc.ErrHistory.Error()},
		{leaseBucket, garbage, []byte("\x0a\x01x"), "lease 0 cannot be imported"}, // the ID is a string
		{usersBucket, []byte("u"), must(proto.Marshal(&authpb.User{Options: &authpb.UserAddOptions{NoPassword: true}})), "a certificate"},
		{"foreign", garbage, garbage, "another program"},
	} {
		store := must(mvcc.Open(mvcc.Options{Dir: "/data", FS: vfs.NewMem()}))
		var im Import
		err := im.Fill(store, snapshotWith(t, c.bucket, c.key, c.value))
		if got := fmt.Sprint(err, im.Warnings); !strings.Contains(got, c.want) {
			t.Errorf("%s has %x = %x: %s, want %q", c.bucket, c.key, c.value, got, c.want)
		}
		store.Close()
	}
}

func TestOtherFilesAreNoSnapshots(t *testing.T) {
	path := filepath.Join(t.TempDir(), "snapshot.db")
	if err := verifyChecksum(path); Is(path) || !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing file is a snapshot: %v; %v", Is(path), err)
	}
	if must(0, os.Mkdir(path, 0o700)); Is(path) {
		t.Error("a directory is a snapshot")
	}
	path = filepath.Join(path, "zeros")
	must(0, os.WriteFile(path, make([]byte, 1<<16), 0o600))
	if err := view(path, nil); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "invalid database") {
		t.Errorf("a file of zeros: %v", err)
	}
}
