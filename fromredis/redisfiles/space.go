package redisfiles

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// The base of the AOF has the same bytes as the dump. It is a file of its own as long as there is
// space, because a job that overwrites the dump in place would otherwise change the base under
// Redis' later commands. A hard link is still better than a failed save or a refused write.

// linkDelay is how long the dump of a SAVE or BGSAVE stays without a second link if the space
// allows. A backup job may pass it to gzip, which refuses a file with two links.
const linkDelay = time.Minute

// ErrNoSpace is the error of an export that would use the space which writes need.
var ErrNoSpace = errors.New("free disk space is at free-space-reserve: there is no room to make the copy in")

func (s settings) isBase(name string) bool {
	return s.partNumber(name) > 0 && strings.HasSuffix(name, ".base.rdb")
}

// shareBase replaces the node's own base with a link to an equal dump.
func (s settings) shareBase(own []fileVersion) error {
	i := slices.IndexFunc(own, func(f fileVersion) bool { return s.isBase(f.Name) })
	if i < 0 {
		return nil
	}
	dump, base, sum := s.path(s.dumpName), s.path(own[i].Name), own[i].Fingerprint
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
