package reload

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/conf"
)

// A unit may copy a certificate before each start, or render the configuration from a template. The
// server cannot read the originals, so only a restart shows whether they have changed. Restarting
// for any ExecStartPre= would be simpler, but most of those only tune the kernel, and their reloads
// would then disconnect all clients.

// Copies has the files that the unit provides at each start, each with the time of its last change.
type Copies map[string]int64

// FindCopies is called at startup, with the path of the socket.
func FindCopies(socket string, set *conf.Set) Copies {
	var unit strings.Builder
	for _, path := range unitFiles(filepath.Base(socket)) {
		text, _ := os.ReadFile(path) // most places are empty
		unit.WriteString(string(text) + "\n")
	}
	return findCopies(inputFiles(set), unit.String(), changeTime(socket+recordSuffix))
}

// findCopies returns those files that were written after the start of the unit, are credentials, or
// are the target of an ExecStartPre=. Such a command may have skipped a copy that was up to date.
func findCopies(files []string, unit string, startNanos int64) Copies {
	var targets []string
	for line := range strings.Lines(strings.ReplaceAll(unit, "\\\n", " ")) {
		name, command, _ := strings.Cut(strings.TrimSpace(line), "=")
		words := strings.Fields(command)
		if name == "ExecStartPre" && slices.ContainsFunc(words, isCopyProgram) {
			targets = append(targets, filepath.Clean(strings.Trim(words[len(words)-1], `'"`)))
		}
	}
	copies := Copies{}
	for _, path := range files {
		folder, changedNanos := filepath.Dir(path), changeTime(path)
		isTarget := slices.Contains(targets, path) || slices.Contains(targets, folder)
		if changedNanos >= startNanos || isTarget || folder == os.Getenv("CREDENTIALS_DIRECTORY") {
			copies[path] = changedNanos
		}
	}
	return copies
}

func isCopyProgram(word string) bool {
	return slices.Contains([]string{"cp", "install", "rsync"}, filepath.Base(strings.TrimLeft(word, `+-!'"`)))
}

// MayBeStale reports whether a reload has to restart the service. It need not if a copy was renewed
// since the last call, as by a hook that copies the certificate itself.
func (c Copies) MayBeStale() bool {
	before := maps.Clone(c)
	for path := range c {
		c[path] = changeTime(path)
	}
	return len(c) > 0 && maps.Equal(before, c)
}

// inputFiles returns the configuration files, the aclfile and the TLS files.
func inputFiles(set *conf.Set) []string {
	hashes, _ := hashesWithUsers(set) // startup reports the error
	files := slices.Collect(maps.Keys(hashes))
	for _, name := range []string{"tls-cert-file", "tls-key-file", "tls-client-cert-file", "tls-client-key-file", "tls-ca-cert-file"} {
		if path := set.String(name); filepath.IsAbs(path) {
			files = append(files, filepath.Clean(path))
		} else if path != "" {
			files = append(files, filepath.Join(set.String("dir"), path))
		}
	}
	return files
}

// changeTime returns the ctime, since cp -p keeps the mtime. It returns 0 for a missing file.
func changeTime(path string) (nanos int64) {
	var stat unix.Stat_t
	if unix.Stat(path, &stat) != nil {
		return 0
	}
	return stat.Ctim.Nano()
}
