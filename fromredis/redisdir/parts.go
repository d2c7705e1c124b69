package redisdir

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/resp/words"
)

// This file names the parts of an append-only file. aofName is the value of appendfilename.

// ManifestName returns the name of the file that lists the parts.
func ManifestName(aofName string) string { return aofName + manifestSuffix }

// PartNumber returns 7 for appendonly.aof.7.base.rdb, and 0 for a file that is no part of the AOF.
func PartNumber(aofName, name string) uint64 {
	rest, hasPrefix := strings.CutPrefix(filepath.Base(name), aofName+".")
	digits, kind, _ := strings.Cut(rest, ".")
	number, err := strconv.ParseUint(digits, 10, 62)
	if !hasPrefix || err != nil || kind != "base.rdb" && kind != "base.aof" && kind != "incr.aof" {
		return 0
	}
	return number
}

// NewParts returns the names of a base and of its file of commands, and the text of their manifest.
func NewParts(aofName string, number uint64) (base, incr, manifest string) {
	base, incr = fmt.Sprintf("%s.%d.base.rdb", aofName, number), fmt.Sprintf("%s.%d.incr.aof", aofName, number)
	manifest = fmt.Sprintf("file %s seq %d type b\nfile %s seq %[2]d type i\n", quoteInManifest(base), number, quoteInManifest(incr))
	return base, incr, manifest
}

// quoteInManifest leaves usual names as they are, for scripts that read the manifest.
func quoteInManifest(name string) string {
	if strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' || r == '"' || r == '\'' }) {
		return words.Quote(name)
	}
	return name
}
