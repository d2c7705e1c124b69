package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// A repair renames the log and the state, so that the node starts like one that is about to join.
// A node with only one of the two must never start. So the file REPAIRING is written first, and a
// startup that finds it completes the renames:
//
//	raft  data  DAMAGED
//	raft.damaged  data  DAMAGED  REPAIRING
//	raft.damaged  data.damaged  REPAIRED
const (
	repairingName     = "REPAIRING"
	repairedName      = "REPAIRED"
	damagedCopySuffix = ".damaged"
)

// Repair describes the last repair of a directory. It is stored as JSON.
type Repair struct {
	Time      time.Time `json:"time"`
	Reason    string    `json:"reason"`
	OldNodeID uint64    `json:"old_node"` // 0 if it is unknown
}

// SetAside renames the log and the state, and deletes those of an earlier repair. The file MEMBERS
// must name the group to join: without it, the node would form a new one.
func SetAside(dir string, r Repair) error {
	if err := beginSetAside(dir, r); err != nil {
		return err
	}
	return FinishSetAside(dir)
}

func beginSetAside(dir string, r Repair) error {
	if err := checkLinks(dir); err != nil {
		return err
	}
	if err := DeleteDamagedCopy(dir); err != nil {
		return err
	}
	if err := MarkDamaged(dir, r.Reason); err != nil { // for releases that do not know REPAIRING
		return err
	}
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return WriteAtomic(filepath.Join(dir, repairingName), append(text, '\n'))
}

// checkLinks returns an error if the log or the state may be on a disk that is not mounted.
func checkLinks(dir string) error {
	for _, name := range []string{Raft, Data} {
		if path, isLink := followLink(dir, name); isLink && !exists(path) {
			return fmt.Errorf("%s is a link to %s, which does not exist: mount its disk, or create that folder", name, path)
		}
	}
	return nil
}

// FinishSetAside completes a SetAside that was interrupted, if there is one.
func FinishSetAside(dir string) error {
	if !exists(filepath.Join(dir, repairingName)) {
		return nil
	}
	if !IsMember(dir) { // after redoubt recover, for example
		return fmt.Errorf("a repair of %s was interrupted, and it names no group now; to keep its files, remove %s", dir, repairingName)
	}
	for _, step := range setAsideSteps(dir) {
		if err := step(); err != nil {
			return fmt.Errorf("cannot set the damaged files aside: %w", err)
		}
	}
	return nil
}

// setAsideSteps returns the steps after REPAIRING is written. All but the last can be repeated.
func setAsideSteps(dir string) []func() error {
	return []func() error{
		func() error { return renameToCopy(dir, Raft) },
		func() error { return renameToCopy(dir, Data) },
		func() error { return os.RemoveAll(filepath.Join(dir, Damaged)) },
		func() error { return WriteAtomic(filepath.Join(dir, formatName), fmt.Appendln(nil, format)) },
		func() error {
			return errors.Join(os.Rename(filepath.Join(dir, repairingName), filepath.Join(dir, repairedName)), Sync(dir))
		},
	}
}

// renameToCopy renames a folder unless it is missing or empty. If it is a link to another disk,
// both the copy and the new folder are on that disk.
func renameToCopy(dir, name string) error {
	path, isLink := followLink(dir, name)
	if empty, err := Empty(path); !empty && !errors.Is(err, fs.ErrNotExist) {
		if err := os.Rename(path, path+damagedCopySuffix); err != nil {
			return fmt.Errorf("%w; move everything out of that folder, and start again", err)
		}
	}
	if isLink {
		if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return Sync(filepath.Dir(path))
}

// followLink returns the path of a name in dir, or its target if it is a symbolic link. The target
// need not exist.
func followLink(dir, name string) (path string, isLink bool) {
	path = filepath.Join(dir, name)
	target, err := os.Readlink(path)
	switch {
	case err != nil:
		return path, false
	case filepath.IsAbs(target):
		return filepath.Clean(target), true
	}
	if resolved, err := filepath.EvalSymlinks(dir); err == nil { // the target may begin with ".."
		dir = resolved
	}
	return filepath.Join(dir, target), true
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// LastRepair returns nil if there was no repair since ForgetRepair.
func LastRepair(dir string) *Repair {
	path := filepath.Join(dir, repairedName)
	info, err := os.Stat(path)
	if err != nil {
		return nil
	}
	var r Repair
	if text, err := os.ReadFile(path); err != nil || json.Unmarshal(text, &r) != nil || r.Time.IsZero() {
		return &Repair{Time: info.ModTime(), Reason: "the reason in " + path + " cannot be read"}
	}
	return &r
}

// ForgetRepair deletes the damaged copy, and the record of the repair.
func ForgetRepair(dir string) error {
	if err := DeleteDamagedCopy(dir); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(filepath.Join(dir, repairedName)), Sync(dir))
}

// DeleteDamagedCopy deletes the files that SetAside has renamed.
func DeleteDamagedCopy(dir string) error {
	for _, name := range []string{Raft, Data} {
		path, _ := followLink(dir, name)
		if err := errors.Join(os.RemoveAll(path+damagedCopySuffix), Sync(filepath.Dir(path))); err != nil {
			return err
		}
	}
	return nil
}

// HasDamagedCopy reports whether the state that SetAside has renamed still exists.
func HasDamagedCopy(dir string) bool {
	path, _ := followLink(dir, Data)
	return exists(path + damagedCopySuffix)
}

// DamagedState returns the folder to which SetAside has renamed the state, and the size of its
// files.
func DamagedState(dir string) (path string, bytes int64) {
	path, _ = followLink(dir, Data)
	path += damagedCopySuffix
	_ = filepath.Walk(path, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			bytes += info.Size()
		}
		return nil
	})
	return path, bytes
}

// IsSetAside reports whether a repair has set the files aside, and no node has started since.
func IsSetAside(dir string) bool { return !HasFiles(dir) && LastRepair(dir) != nil }
