package replica

import (
	"bufio"
	"bytes"
	"crypto/md5"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"

	"github.com/lni/dragonboat/v4/raftpb"
	"github.com/lni/vfs"

	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
)

// Names in the raft directory. dragonboat chose those of its files.
const (
	identityName = "identity"
	lockName     = "redoubt.lock"
	hostIDName   = "NODEHOST.ID"   // dragonboat's copy of the node's id
	flagName     = "dragonboat.ds" // dragonboat's own record of how the directory was created
	flagHashLen  = 8

	identityFormat = 1
	nodeIDBits     = 53 // a float64 holds such an id exactly, so it survives JSON and Lua
)

// storedIdentity identifies this node permanently. It is stored next to the log as text:
//
//	redoubt-node 1
//	node 4034522170823409
//	cluster 1231432184092834
//	state formed
type storedIdentity struct {
	nodeID, groupID uint64
	state           bootstrapState
}

// bootstrapState says whether the node formed or joined its group, which dragonboat needs at every
// startup, and whether its first startup was completed. Nothing was acknowledged before that. So
// the remains of a first startup that crashed are removed, since dragonboat rejects some of them,
// such as half-written flag files.
type bootstrapState string

const (
	forming bootstrapState = "forming" // a group of one
	formed  bootstrapState = "formed"
	joining bootstrapState = "joining" // a group that exists
	joined  bootstrapState = "joined"
	removed bootstrapState = "removed" // from the group, permanently
)

// completed returns the state after the first startup.
func (s bootstrapState) completed() bootstrapState {
	switch s {
	case forming:
		return formed
	case joining:
		return joined
	}
	return s
}

func (s bootstrapState) valid() bool {
	return s == forming || s == formed || s == joining || s == joined || s == removed
}

// Errors of opening a directory.
var (
	ErrInUse   = errors.New("replica: the data directory is in use by another process")
	ErrDamaged = errors.New("replica: the data directory is damaged")
	ErrNewer   = errors.New("replica: the data directory was written by a newer version; start that version instead")
	ErrOldLog  = errors.New("replica: the Raft log is of a kind that only development versions wrote; make a backup with the version " +
		"that wrote it, and restore that")
)

// newIdentity returns an identity for a node that joins a cluster, or forms one if cluster is 0.
func newIdentity(cluster uint64) storedIdentity {
	if cluster != 0 {
		return storedIdentity{nodeID: newID(), groupID: cluster, state: joining}
	}
	return storedIdentity{nodeID: newID(), groupID: newID(), state: forming}
}

// newID returns a random id. A counter would be lost with the disk that holds it, and would then
// reuse ids.
func newID() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return max(1, binary.LittleEndian.Uint64(b[:])>>(64-nodeIDBits))
}

func (id storedIdentity) text() []byte {
	return fmt.Appendf(nil, "redoubt-node %d\nnode %d\ncluster %d\nstate %s\n", identityFormat, id.nodeID, id.groupID, id.state)
}

func parseIdentity(text []byte) (id storedIdentity, err error) {
	in := bufio.NewReader(bytes.NewReader(text))
	var format int
	if _, err := fmt.Fscanf(in, "redoubt-node %d\n", &format); err != nil {
		return storedIdentity{}, ErrDamaged
	}
	if format > identityFormat {
		return storedIdentity{}, ErrNewer
	}
	if _, err := fmt.Fscanf(in, "node %d\ncluster %d\nstate %s\n", &id.nodeID, &id.groupID, &id.state); err != nil {
		return storedIdentity{}, ErrDamaged
	}
	if id.nodeID == 0 || id.groupID == 0 || !id.state.valid() {
		return storedIdentity{}, ErrDamaged
	}
	return id, nil
}

// raftDir is the raft directory: dragonboat's NodeHostDir and our identity in it.
type raftDir struct {
	fs      vfs.FS
	dir     string
	dirLock io.Closer
}

// Identity names the node that a raft directory belongs to.
type Identity struct {
	NodeID, GroupID uint64
	IsFirstStartup  bool // the first start was not completed, or there was none
}

// ReadIdentity reads the identity in a raft directory that no replica has open. It returns false if
// there is none.
func ReadIdentity(dir string) (Identity, bool, error) {
	h := &raftDir{fs: vfs.Default, dir: dir}
	text, err := h.read(identityName)
	if errors.Is(err, os.ErrNotExist) {
		return Identity{IsFirstStartup: true}, false, nil
	}
	if err != nil {
		return Identity{}, false, err
	}
	id, err := parseIdentity(text)
	if err != nil {
		return Identity{}, false, fmt.Errorf("%w: %s", err, h.path(identityName))
	}
	return Identity{NodeID: id.nodeID, GroupID: id.groupID, IsFirstStartup: id.state != id.state.completed()}, true, nil
}

// openRaftDir makes the directory if it is missing, and locks it. Nothing in it may be read or
// moved while another process uses it.
func openRaftDir(fs vfs.FS, dir string) (*raftDir, error) {
	h := &raftDir{fs: fs, dir: dir}
	if err := fs.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("replica: create %s: %w", dir, err)
	}
	for _, d := range []string{dir, fs.PathDir(dir)} {
		if err := h.syncDir(d); err != nil {
			return nil, err
		}
	}
	lock, err := lockFile(fs, h.path(lockName))
	if err != nil {
		return nil, fmt.Errorf("replica: lock %s: %w", dir, err)
	}
	h.dirLock = lock
	return h, nil
}

func (h *raftDir) close() error { return h.dirLock.Close() }

func (h *raftDir) path(name string) string { return h.fs.PathJoin(h.dir, name) }

// load returns the identity in the directory, or a new one if the directory is empty; see
// newIdentity. It also returns a new one if a first start, for another cluster, was never
// completed.
func (h *raftDir) load(cluster uint64) (storedIdentity, error) {
	text, err := h.read(identityName)
	if errors.Is(err, os.ErrNotExist) {
		return h.create(cluster)
	}
	if err != nil {
		return storedIdentity{}, err
	}
	id, err := parseIdentity(text)
	if err != nil {
		return storedIdentity{}, fmt.Errorf("%w: %s", err, h.path(identityName))
	}
	if id.state == removed {
		return storedIdentity{}, ErrRemoved
	}
	if id.state == id.state.completed() {
		return id, nil
	}
	if err := h.clear(); err != nil || cluster == 0 || cluster == id.groupID {
		return id, err
	}
	id = newIdentity(cluster)
	return id, h.save(id)
}

// create gives a new directory its identity.
func (h *raftDir) create(cluster uint64) (storedIdentity, error) {
	names, err := h.otherFiles()
	if err != nil {
		return storedIdentity{}, err
	}
	if len(names) > 0 {
		return storedIdentity{}, fmt.Errorf("%w: %s holds %s but no file %s; restore that file, or start with an empty directory",
			ErrDamaged, h.dir, strings.Join(names, ", "), identityName)
	}
	id := newIdentity(cluster)
	return id, h.save(id)
}

func (h *raftDir) save(id storedIdentity) error { return h.write(identityName, id.text()) }

// otherFiles lists the files in the directory that are not ours.
func (h *raftDir) otherFiles() ([]string, error) {
	all, err := h.fs.List(h.dir)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, name := range all {
		if name != identityName && name != lockName && name != identityName+".new" {
			names = append(names, name)
		}
	}
	return names, nil
}

// clear removes the files of a first start that was never completed.
func (h *raftDir) clear() error {
	names, err := h.otherFiles()
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := h.fs.RemoveAll(h.path(name)); err != nil {
			return err
		}
	}
	return h.syncDir(h.dir)
}

// adopt prepares the directory for a process on the machine called host.
//
// dragonboat keeps its files below a directory named after the host. It refuses to start if the
// host's name differs from the one in its flag file, and has no setting for either. A file system
// that maps names would do, but dragonboat syncs less well on any but the default one (fsync where
// fdatasync is enough). So this moves the directory (one atomic rename, under the lock) and then
// replaces the flag file.
func (h *raftDir) adopt(host string) error {
	if host == "" || strings.ContainsAny(host, `/\`) {
		return fmt.Errorf("replica: the host name %q cannot be used as a file name", host)
	}
	// This file repeats the identity. dragonboat makes a missing one again. If it is damaged,
	// dragonboat neither starts nor returns an error.
	if err := h.fs.RemoveAll(h.path(hostIDName)); err != nil {
		return err
	}
	if err := h.adoptDir(host); err != nil {
		return err
	}
	return h.adoptFlag(host)
}

func (h *raftDir) adoptDir(host string) error {
	names, err := h.otherFiles()
	if err != nil {
		return err
	}
	var dirs []string
	for _, name := range names {
		info, err := h.fs.Stat(h.path(name))
		if err != nil {
			return err
		}
		if info.IsDir() {
			dirs = append(dirs, name)
		}
	}
	switch {
	case len(dirs) == 0 || len(dirs) == 1 && dirs[0] == host:
		return nil
	case len(dirs) > 1:
		return fmt.Errorf("%w: %s holds more than one log: %s", ErrDamaged, h.dir, strings.Join(dirs, ", "))
	}
	if err := h.fs.Rename(h.path(dirs[0]), h.path(host)); err != nil {
		return err
	}
	return h.syncDir(h.dir)
}

func (h *raftDir) adoptFlag(host string) error {
	raw, err := h.read(flagName)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if len(raw) < flagHashLen || !bytes.Equal(raw[:flagHashLen], flagHash(raw[flagHashLen:])) {
		return fmt.Errorf("%w: %s", ErrDamaged, h.path(flagName))
	}
	var status raftpb.RaftDataStatus
	if err := status.Unmarshal(raw[flagHashLen:]); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrDamaged, h.path(flagName), err)
	}
	if status.LogdbType != raftlog.Name {
		return fmt.Errorf("%w: %s", ErrOldLog, h.dir)
	}
	if status.Hostname == host {
		return nil
	}
	status.Hostname = host
	data, err := status.Marshal()
	if err != nil {
		return err
	}
	return h.write(flagName, append(flagHash(data), data...))
}

// flagHash returns the checksum dragonboat puts before the content of a flag file.
func flagHash(data []byte) []byte {
	sum := md5.Sum(data)
	return bytes.Clone(sum[flagHashLen:])
}

func (h *raftDir) read(name string) ([]byte, error) {
	f, err := h.fs.Open(h.path(name))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// write replaces a file atomically: after a power loss there is either the old file or the new one.
func (h *raftDir) write(name string, data []byte) error {
	next := h.path(name + ".new")
	f, err := h.fs.Create(next)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = h.fs.Rename(next, h.path(name))
	}
	if err == nil {
		err = h.syncDir(h.dir)
	}
	if err != nil {
		return fmt.Errorf("replica: write %s: %w", h.path(name), err)
	}
	return nil
}

func (h *raftDir) syncDir(dir string) error {
	d, err := h.fs.OpenDir(dir)
	if err != nil {
		return err
	}
	err = d.Sync()
	if closeErr := d.Close(); err == nil {
		err = closeErr
	}
	return err
}

// lockFile takes the lock that keeps other processes away. On a real disk it is flock(2). Unlike
// the POSIX locks of vfs it also separates two replicas in one process, and is not lost when
// another descriptor of the file is closed.
func lockFile(fs vfs.FS, path string) (io.Closer, error) {
	if fs != vfs.Default {
		lock, err := fs.Lock(path)
		if err != nil {
			err = fmt.Errorf("%w: %w", ErrInUse, err)
		}
		return lock, err
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("%w: %w", ErrInUse, err)
	}
	return f, nil
}
