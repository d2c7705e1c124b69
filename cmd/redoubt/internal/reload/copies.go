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
	copied, ensured := startTargets(unit)
	copies := Copies{}
	for _, path := range files {
		info, err := os.Stat(path)
		wasWritten := err == nil && min(info.ModTime().UnixNano(), changeTime(path)) >= startNanos
		isTemporary := slices.Contains([]string{os.Getenv("CREDENTIALS_DIRECTORY"), os.Getenv("RUNTIME_DIRECTORY")}, filepath.Dir(path))
		if wasWritten && !matchesAny(ensured, path) || matchesAny(copied, path) || isTemporary {
			copies[path] = changeTime(path)
		}
	}
	return copies
}

func matchesAny(patterns []string, path string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		matches, _ := filepath.Match(pattern, path)
		return matches
	})
}

// startTargets returns patterns for the files that the commands of ExecStartPre= may overwrite, and
// for the files that they only create if those are missing.
func startTargets(unit string) (copied, ensured []string) {
	for line := range strings.Lines(strings.NewReplacer("\\\n", " ", "'", " ", `"`, " ").Replace(unit)) {
		commands, isBeforeStart := strings.CutPrefix(strings.TrimSpace(line), "ExecStartPre=")
		if !isBeforeStart {
			continue
		}
		var tested []string // by the previous command, as in `test -e FILE || cp default FILE`
		for command := range strings.FieldsFuncSeq(commands, func(r rune) bool { return strings.ContainsRune(";&|", r) }) {
			words := strings.Fields(command)
			ensured = append(ensured, argumentsOf(words, "touch")...)
			args := argumentsOf(words, "cp", "install", "rsync")
			targets := copyTargets(args, argumentsOf(words, "rsync") != nil)
			if containsAny(args, "-n", "--no-clobber", "--ignore-existing") || containsAny(targets, tested...) {
				ensured = append(ensured, targets...)
			} else {
				copied = append(copied, targets...)
			}
			tested = argumentsOf(words, "test", "[")
			if !containsAny(tested, "-e", "-f", "-s") {
				tested = nil
			}
		}
	}
	return copied, ensured
}

func containsAny(words []string, wanted ...string) bool {
	return slices.ContainsFunc(words, func(word string) bool { return slices.Contains(wanted, word) })
}

// argumentsOf returns the words that follow one of the programs, or nil.
func argumentsOf(words []string, programs ...string) []string {
	for i, word := range words {
		if slices.Contains(programs, filepath.Base(strings.TrimLeft(word, "+-!"))) {
			return words[i+1:]
		}
	}
	return nil
}

// copyTargets returns patterns for the files that a copy may write. For `cp /root/*.pem /etc/tls`,
// they include /etc/tls and /etc/tls/*.pem.
func copyTargets(args []string, isRsync bool) []string {
	if len(args) == 0 {
		return nil
	}
	target := args[len(args)-1]
	if i := slices.Index(args[:len(args)-1], "-t"); i >= 0 && !isRsync {
		target = args[i+1]
	}
	patterns := []string{filepath.Clean(target)}
	for _, source := range args {
		if source != target && strings.HasSuffix(source, "/") { // rsync copies the folder's content
			source += "*"
		}
		patterns = append(patterns, filepath.Join(target, filepath.Base(source)))
	}
	return patterns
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
