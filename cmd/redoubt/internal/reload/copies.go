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

// findCopies returns those files that were written after the start of the unit, are in a folder
// that systemd empties, or are the target of an ExecStartPre=. Such a command may have skipped a
// copy that was up to date.
func findCopies(files []string, unit string, startNanos int64) Copies {
	targets := copyTargets(unit)
	copies := Copies{}
	for _, path := range files {
		info, err := os.Stat(path)
		wasWritten := err == nil && min(info.ModTime().UnixNano(), changeTime(path)) >= startNanos
		isTarget := slices.ContainsFunc(targets, func(pattern string) bool {
			matches, _ := filepath.Match(pattern, path)
			return matches
		})
		isTemporary := slices.Contains([]string{os.Getenv("CREDENTIALS_DIRECTORY"), os.Getenv("RUNTIME_DIRECTORY")}, filepath.Dir(path))
		if wasWritten || isTarget || isTemporary {
			copies[path] = changeTime(path)
		}
	}
	return copies
}

// copyTargets returns patterns for the files that the commands of ExecStartPre= may copy to. For
// `cp /root/*.pem /etc/tls`, they are /etc/tls and /etc/tls/*.pem.
func copyTargets(unit string) (patterns []string) {
	for line := range strings.Lines(strings.NewReplacer("\\\n", " ", "'", " ", `"`, " ").Replace(unit)) {
		commands, isBeforeStart := strings.CutPrefix(strings.TrimSpace(line), "ExecStartPre=")
		for command := range strings.FieldsFuncSeq(commands, func(r rune) bool { return strings.ContainsRune(";&|", r) }) {
			words := strings.Fields(command)
			program := slices.IndexFunc(words, isCopyProgram)
			if !isBeforeStart || program < 0 {
				continue
			}
			target := words[len(words)-1]
			patterns = append(patterns, filepath.Clean(target))
			for _, source := range words[program+1:] {
				if source != target && strings.HasSuffix(source, "/") { // rsync copies the folder's content
					source += "*"
				}
				patterns = append(patterns, filepath.Join(target, filepath.Base(source)))
			}
		}
	}
	return patterns
}

func isCopyProgram(word string) bool {
	return slices.Contains([]string{"cp", "install", "rsync"}, filepath.Base(strings.TrimLeft(word, "+-!")))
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
