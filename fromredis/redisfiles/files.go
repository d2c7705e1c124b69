package redisfiles

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/datadir"
)

// This file finds Redis' files, and identifies their contents.

// fileVersion is a file with a certain content.
type fileVersion struct {
	Name        string `json:"name"`        // relative to the data directory
	Fingerprint string `json:"fingerprint"` // of the content
}

// Special fingerprints.
const (
	emptyFile      = "empty"
	unreadableFile = "unreadable"
)

func (s settings) manifestName() string { return filepath.Join(s.aofDir, s.aofName+".manifest") }

func (s settings) hasAOF() bool {
	return datadir.Has(s.dir, s.manifestName()) || datadir.Has(s.dir, s.aofName)
}

// aofRoot returns the folder of the AOF, or the single file that Redis before 7.0 has left. Such a
// Redis would overlook a folder, and start empty.
func (s settings) aofRoot() string {
	if s.hasAOF() && !datadir.Has(s.dir, s.manifestName()) {
		return s.aofName
	}
	return s.aofDir
}

// isSameKind reports whether two files are both the dump, or both belong to the AOF.
func (s settings) isSameKind(a, b string) bool { return (a == s.dumpName) == (b == s.dumpName) }

// isSameFormat also tells the single file of an AOF from the parts in its folder.
func (s settings) isSameFormat(a, b string) bool {
	return s.isSameKind(a, b) && (a == s.aofName) == (b == s.aofName)
}

// partNumber returns 7 for appendonly.aof.7.base.rdb, and 0 for a file that is no part of the AOF.
func (s settings) partNumber(name string) uint64 {
	rest, hasPrefix := strings.CutPrefix(filepath.Base(name), s.aofName+".")
	digits, kind, _ := strings.Cut(rest, ".")
	number, err := strconv.ParseUint(digits, 10, 62)
	if !hasPrefix || err != nil || kind != "base.rdb" && kind != "base.aof" && kind != "incr.aof" {
		return 0
	}
	return number
}

func (s settings) isBase(name string) bool {
	return s.partNumber(name) > 0 && strings.HasSuffix(name, ".base.rdb")
}

// isPartOfAOF judges a file in any folder by its name.
func (s settings) isPartOfAOF(path string) bool {
	name := filepath.Base(path)
	return name == s.aofName || name == filepath.Base(s.manifestName()) || s.partNumber(name) > 0
}

// isAOFInUse reports whether a Redis still runs in the directory. It would lose all later writes if
// its files were replaced. Network file systems may claim a writer for every file, even the record.
func (s settings) isAOFInUse() bool {
	isInUse := func(name string) bool { return name != s.dumpName && hasWriter(s.path(name)) }
	return slices.ContainsFunc(s.names(), isInUse) && !hasWriter(s.path(runningRecord))
}

// fileStamp changes when a file is written or replaced, even with the same content. It is zero for
// a missing file.
type fileStamp struct {
	Inode      uint64 `json:"inode"`
	WriteNanos int64  `json:"written"`
}

// hasTimeOf reports whether a file may be a copy by cp -a, or by tar, which keeps whole seconds.
func (f fileStamp) hasTimeOf(original fileStamp) bool {
	return f.WriteNanos == original.WriteNanos || f.WriteNanos == original.WriteNanos-original.WriteNanos%int64(time.Second)
}

type fileStamps struct {
	Dump fileStamp `json:"dump"`
	AOF  fileStamp `json:"aof"`

	// These also change with `cp -p` onto the file, and with chown. See changeNanos.
	DumpChangeNanos int64 `json:"dump_changed"`
	AOFChangeNanos  int64 `json:"aof_changed"`
}

func (s settings) stamps() fileStamps {
	return fileStamps{Dump: s.stamp(s.dumpName), AOF: cmp.Or(s.stamp(s.manifestName()), s.stamp(s.aofName)),
		DumpChangeNanos: s.changeNanos(s.dumpName), AOFChangeNanos: cmp.Or(s.changeNanos(s.manifestName()), s.changeNanos(s.aofName))}
}

// changeNanos returns a file's ctime. It returns 0 for a file with further links, which change that
// time as they come and go.
func (s settings) changeNanos(name string) int64 {
	var stat unix.Stat_t
	if unix.Lstat(s.path(name), &stat) != nil || stat.Nlink > 1 {
		return 0
	}
	return stat.Ctim.Nano()
}

func (s settings) stamp(name string) fileStamp {
	info, err := os.Stat(s.path(name))
	if err != nil {
		return fileStamp{}
	}
	return fileStamp{Inode: info.Sys().(*syscall.Stat_t).Ino, WriteNanos: info.ModTime().UnixNano()}
}

// names returns the files that a save would replace, if they exist. The manifest precedes its
// parts.
func (s settings) names() (names []string) {
	if s.writesDump {
		names = append(names, s.dumpName)
	}
	if s.writesAOF {
		names = append(names, s.aofName, s.manifestName())
		entries, _ := os.ReadDir(s.path(s.aofDir)) // a save fails at a folder that cannot be read
		for _, e := range entries {
			if e.Name() == s.aofName || s.partNumber(e.Name()) > 0 {
				names = append(names, filepath.Join(s.aofDir, e.Name()))
			}
		}
	}
	return names
}

// scan returns those of names that exist.
func (s settings) scan() (found []fileVersion) {
	for _, name := range s.names() {
		if info, err := os.Stat(s.path(name)); err == nil && info.Mode().IsRegular() {
			found = append(found, fileVersion{name, fingerprint(s.path(name))})
		}
	}
	return found
}

// bytes returns the total size of those files that exist.
func (s settings) bytes(names ...string) (sum int64) {
	for _, name := range names {
		if info, err := os.Stat(s.path(name)); err == nil {
			sum += info.Size()
		}
	}
	return sum
}

// isWrittenByRedoubt looks for a field that all releases write near the start of an RDB file.
func isWrittenByRedoubt(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	head, _ := io.ReadAll(io.LimitReader(file, 256))
	return bytes.Contains(head, []byte("\xfa\x0bredoubt-ver"))
}

// fingerprint returns the size and a checksum of a file.
func fingerprint(path string) string {
	file, err := os.Open(path)
	if err != nil {
		return unreadableFile
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return unreadableFile
	}
	if info.Size() == 0 {
		return emptyFile
	}
	if sum, ok := rdbFingerprint(file, info.Size()); ok {
		return sum
	}
	hash := crc32.NewIEEE()
	size, err := io.Copy(hash, file)
	if err != nil {
		return unreadableFile
	}
	return fmt.Sprintf("%d/%08x", size, hash.Sum32())
}

// rdbFingerprint uses the checksum at the end of an RDB file, so that no startup has to read all of
// it. That checksum is 0 with "rdbchecksum no", and commands may follow it in an AOF.
func rdbFingerprint(file io.ReaderAt, size int64) (sum string, ok bool) {
	const endMark = 0xff
	var tail [9]byte
	_, err := file.ReadAt(tail[:], size-int64(len(tail)))
	if err != nil || tail[0] != endMark || [8]byte(tail[1:]) == [8]byte{} || bytes.HasSuffix(tail[:], []byte("\r\n")) {
		return "", false
	}
	return fmt.Sprintf("%d/%x", size, tail[1:]), true
}

// quoteInManifest leaves usual names as they are, for scripts that read the manifest.
func quoteInManifest(name string) string {
	if strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' || r == '"' || r == '\'' }) {
		return conf.Quote(name)
	}
	return name
}
