package redisdir

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"strings"
)

// Special fingerprints.
const (
	EmptyFile      = "empty"
	UnreadableFile = "unreadable"
)

// Fingerprint returns the size and a checksum of a file. Records on disk have this format.
func Fingerprint(path string) string {
	file, err := os.Open(path)
	if err != nil {
		return UnreadableFile
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return UnreadableFile
	}
	if info.Size() == 0 {
		return EmptyFile
	}
	if sum, ok := RDBFingerprint(file, info.Size()); ok {
		return sum
	}
	hash := crc32.NewIEEE()
	size, err := io.Copy(hash, file)
	if err != nil {
		return UnreadableFile
	}
	return fmt.Sprintf("%d/%08x", size, hash.Sum32())
}

// RDBFingerprint uses the checksum at the end of an RDB file, so that no startup has to read all of
// it. That checksum is 0 with "rdbchecksum no", and commands may follow it in an AOF.
func RDBFingerprint(file io.ReaderAt, size int64) (sum string, ok bool) {
	const endMark = 0xff
	var tail [9]byte
	_, err := file.ReadAt(tail[:], size-int64(len(tail)))
	if err != nil || tail[0] != endMark || [8]byte(tail[1:]) == [8]byte{} || bytes.HasSuffix(tail[:], []byte("\r\n")) {
		return "", false
	}
	return fmt.Sprintf("%d/%x", size, tail[1:]), true
}

// HasFingerprint reads no file of another size. An unreadable file matches nothing.
func HasFingerprint(path, want string) bool {
	info, err := os.Stat(path)
	if err != nil || info.Size() > 0 && !strings.HasPrefix(want, fmt.Sprintf("%d/", info.Size())) {
		return false
	}
	return want != UnreadableFile && Fingerprint(path) == want
}
