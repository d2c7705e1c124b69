// Package snapshot converts between etcd's snapshot files and Redoubt, for moving in both
// directions. It starts no goroutines of its own.
//
// A snapshot is a bbolt database followed by its SHA-256. These buckets matter:
//
//	key        main(8) '_' sub(8) ['t' for a deletion]  ->  mvccpb.KeyValue
//	meta       finishedCompactRev, scheduledCompactRev  ->  main(8) '_' sub(8)
//	lease      id(8)                                    ->  a message: 1 is the ID, 2 the TTL in seconds
//	auth       authEnabled                              ->  one byte
//	authUsers  name                                     ->  authpb.User
//	authRoles  name                                     ->  authpb.Role
//
// Numbers of fixed size are big endian.
package snapshot

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/redoubt-db/redoubt/rdb"
)

const (
	keyBucket   = "key"
	metaBucket  = "meta"
	leaseBucket = "lease"
	authBucket  = "auth"
	usersBucket = "authUsers"
	rolesBucket = "authRoles"

	finishedCompaction  = "finishedCompactRev"
	scheduledCompaction = "scheduledCompactRev"
	authEnabled         = "authEnabled"

	revisionBytes = 8 + 1 + 8
	deletionMark  = 't'

	leaseIDField  = 1
	leaseTTLField = 2

	boltMagic   = "\xed\xda\x0c\xed"
	magicOffset = 16
	pageUnit    = 512 // every page size of bbolt is a multiple of it
)

// ErrDamaged means that a file is not a complete snapshot of etcd.
var ErrDamaged = errors.New("not a complete snapshot of etcd")

// Is reports whether a file is meant to be a snapshot: it begins like one, or it is named *.db and
// does not begin like a file of Redis. So a snapshot whose beginning is lost is reported as
// damaged, and is not taken for an empty append-only file.
func Is(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	head := make([]byte, magicOffset+len(boltMagic))
	if _, err := f.ReadAt(head, 0); err != nil && err != io.EOF {
		return false
	}
	ofRedis := rdb.HasMagic(head) || head[0] == '*' || head[0] == '#'
	return !ofRedis && (string(head[magicOffset:]) == boltMagic || filepath.Ext(path) == ".db")
}

// verifyChecksum compares the end of a file with the hash of the rest.
func verifyChecksum(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	size := info.Size() - sha256.Size
	if size <= 0 || size%pageUnit != 0 {
		return fmt.Errorf("%w: it does not end with a checksum, so it is truncated, or a copy of member/snap/db; "+
			"take a snapshot with etcdctl snapshot save", ErrDamaged)
	}
	sum := sha256.New()
	if _, err := io.CopyN(sum, f, size); err != nil {
		return err
	}
	stored, err := io.ReadAll(f)
	if err == nil && !bytes.Equal(stored, sum.Sum(nil)) {
		err = fmt.Errorf("%w: its checksum is wrong", ErrDamaged)
	}
	return err
}

func appendRevision(dst []byte, main, sub uint64) []byte {
	return binary.BigEndian.AppendUint64(append(binary.BigEndian.AppendUint64(dst, main), '_'), sub)
}

func parseRevision(b []byte) (main, sub uint64, deletion bool, err error) {
	deletion = len(b) == revisionBytes+1 && b[revisionBytes] == deletionMark
	if len(b) != revisionBytes && !deletion || b[8] != '_' {
		return 0, 0, false, fmt.Errorf("%w: %.40x is not a revision", ErrDamaged, b)
	}
	return binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[9:]), deletion, nil
}

func appendLease(dst []byte, id, ttl int64) []byte {
	dst = protowire.AppendVarint(protowire.AppendTag(dst, leaseIDField, protowire.VarintType), uint64(id))
	return protowire.AppendVarint(protowire.AppendTag(dst, leaseTTLField, protowire.VarintType), uint64(ttl))
}

func parseLease(b []byte) (id, ttl int64, err error) {
	for len(b) > 0 {
		field, kind, n := protowire.ConsumeField(b)
		if n < 0 {
			return 0, 0, fmt.Errorf("%w: a lease cannot be read", ErrDamaged)
		}
		_, _, tagBytes := protowire.ConsumeTag(b)
		switch v, _ := protowire.ConsumeVarint(b[tagBytes:]); {
		case kind != protowire.VarintType:
		case field == leaseIDField:
			id = int64(v)
		case field == leaseTTLField:
			ttl = int64(v)
		}
		b = b[n:]
	}
	return id, ttl, nil
}
