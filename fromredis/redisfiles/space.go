package redisfiles

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The base of the AOF has the same bytes as the dump. It is a file of its own as long as there is
// space, because a job that overwrites the dump in place would otherwise change the base under
// Redis' later commands. A hard link is still better than a failed save or a refused write.

// ErrNoSpace is the error of an export that would use the space which writes need.
var ErrNoSpace = errors.New("free disk space is at free-space-reserve: there is no room to make the copy in")

func (s settings) isBase(name string) bool {
	return s.partNumber(name) > 0 && strings.HasSuffix(name, ".base.rdb")
}

// shareBase replaces the node's own base with a link to an equal dump.
func (k *Keeper) shareBase(s settings) error {
	i := slices.IndexFunc(k.record.Own, func(f fileVersion) bool { return s.isBase(f.Name) })
	if i < 0 {
		return nil
	}
	dump, base, sum := s.path(s.dumpName), s.path(k.record.Own[i].Name), k.record.Own[i].Fingerprint
	dumpInfo, dumpErr := os.Lstat(dump)
	baseInfo, baseErr := os.Lstat(base)
	if dumpErr != nil || baseErr != nil || os.SameFile(dumpInfo, baseInfo) || dumpInfo.Size() != baseInfo.Size() ||
		fingerprint(dump) != sum || fingerprint(base) != sum {
		return nil
	}
	return replaceWithLink(base, dump)
}

func replaceWithLink(path, target string) error {
	temp := filepath.Join(filepath.Dir(path), strings.Replace(tempPattern, "*", "link", 1))
	if err := os.Link(target, temp); err != nil {
		return err
	}
	defer os.Remove(temp)
	return rename(temp, path)
}
