package datadir

import (
	"os"
	"path/filepath"
)

// FindEtcd returns those of dir and its direct subdirectories that hold data of an etcd.
func FindEtcd(dir string) (found []string) {
	if holdsEtcd(filepath.Join(dir, "member")) || holdsEtcd(dir) {
		found = append(found, dir)
	}
	entries, _ := os.ReadDir(dir) // startup reports an unreadable directory elsewhere
	for _, e := range entries {
		if sub := filepath.Join(dir, e.Name()); holdsEtcd(filepath.Join(sub, "member")) {
			found = append(found, sub)
		}
	}
	return found
}

// holdsEtcd reports whether a directory has etcd's database or its write-ahead log, as the
// directory "member" of an etcd does.
func holdsEtcd(member string) bool {
	if _, err := os.Stat(filepath.Join(member, "snap", "db")); err == nil {
		return true
	}
	entries, _ := os.ReadDir(filepath.Join(member, "wal"))
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ".wal" {
			return true
		}
	}
	return false
}
