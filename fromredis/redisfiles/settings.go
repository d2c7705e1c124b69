package redisfiles

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/datadir"
)

// StopMode is the argument of SHUTDOWN.
type StopMode int32

// The modes.
const (
	StopDefault StopMode = iota + 1 // write the dump if there are save points
	StopSave                        // write the dump
	StopNoSave                      // do not write the dump
)

// StopModeOnSignal returns the mode that shutdown-on-sigterm names.
func StopModeOnSignal(set *conf.Set) StopMode {
	switch flags := set.List("shutdown-on-sigterm"); {
	case slices.Contains(flags, "save"):
		return StopSave
	case slices.Contains(flags, "nosave"):
		return StopNoSave
	}
	return StopDefault
}

// settings says which files to write, and when. The names are relative to dir.
type settings struct {
	dir, dumpName, aofName, aofDir string
	writesDump, writesAOF          bool
	points                         []savePoint
}

type savePoint struct{ seconds, changes uint64 }

func settingsOf(set *conf.Set) settings {
	view := set.View()
	s := settings{dir: view.String("dir"), dumpName: view.String("dbfilename"), aofName: view.String("appendfilename"),
		aofDir: view.String("appenddirname"), points: parsePoints(view.List("save"))}
	s.writesDump = len(s.points) > 0
	// Redis may have got appendonly on its command line, and may get it there again.
	s.writesAOF = view.Bool("appendonly") || !set.Given("appendonly") && s.hasAOF()
	if s.writesAOF && !s.writesDump {
		s.points = parsePoints(strings.Fields(conf.RedisSavePoints))
	}
	return s
}

// parsePoints reads pairs of numbers that package conf has checked.
func parsePoints(words []string) (points []savePoint) {
	for pair := range slices.Chunk(words, 2) {
		seconds, _ := strconv.ParseUint(pair[0], 10, 64)
		changes, _ := strconv.ParseUint(pair[1], 10, 64)
		points = append(points, savePoint{seconds, changes})
	}
	return points
}

func (s settings) withDump() settings {
	s.writesDump = true
	return s
}

// atStop keeps writesAOF, since Redis' AOF has all writes even after SHUTDOWN NOSAVE.
func (s settings) atStop(mode StopMode) settings {
	if mode != StopDefault {
		s.writesDump = mode == StopSave
	}
	return s
}

func (s settings) writesAny() bool { return s.writesDump || s.writesAOF }

func (s settings) path(name string) string { return filepath.Join(s.dir, name) }

func (s settings) describeTargets() string {
	var paths []string
	if s.writesDump {
		paths = append(paths, s.path(s.dumpName))
	}
	if s.writesAOF {
		paths = append(paths, s.path(s.aofRoot()))
	}
	return strings.Join(paths, " ")
}

func isSingleNode(set *conf.Set) bool {
	return set.String("join") == "" && set.String("initial-cluster") == "" && !datadir.IsMember(set.String("dir"))
}

// IsPersistenceOff reports whether a single node has keep-redis-files, and settings with which
// Redis would store nothing. A node with raft-bind expects others to join it, and the clients of
// etcd-port know nothing of Redis' settings.
func IsPersistenceOff(set *conf.Set) bool {
	return set.Bool("keep-redis-files") && isSingleNode(set) && !set.Given("raft-bind") && set.Int("etcd-port") == 0 &&
		!settingsOf(set).writesAny() && StopModeOnSignal(set) != StopSave
}
