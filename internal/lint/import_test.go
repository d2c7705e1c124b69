package lint

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

// mayImport is the direction in which knowledge flows: which packages of this project each folder may import, outside of its tests. A new edge is a
// decision about the design, and needs a line in docs/architecture.md.
var mayImport = map[string][]string{
	"acl":        {"internal/glob"},
	"lease":      {},
	"rdb":        {},
	"resp":       {"resp/words"},
	"conf":       {"internal/glob", "resp/words"},                // CONFIG GET takes patterns
	"mvcc":       {"mvcc/internal/slab", "mvcc/internal/ranked"}, // its memory
	"keyspace":   {"mvcc", "lease", "rdb", "keyspace/geo", "internal/glob", "keyspace/internal/origins"},
	"script":     {"resp", "script/lua", "resp/words"},
	"script/lua": {"internal/exact"},                                                                           // could be used without the rest
	"command":    {"keyspace", "script", "script/lua", "acl", "resp", "mvcc", "keyspace/geo", "internal/glob"}, // mvcc for revisions, which are replies and arguments
	"sm":         {"command", "keyspace", "mvcc", "lease", "resp"},
	"watch":      {"mvcc", "internal/glob", "keyspace", "command", "resp"},  // followers name keys by patterns, and get replies
	"replica":    {"replica/internal/raftwire", "replica/internal/raftlog"}, // bytes only
	"server": {"sm", "replica", "watch", "command", "acl", "conf", "resp", // the table of the design, and for views of its reads:
		"keyspace", "mvcc", "internal/glob", "internal/datadir",
		"clients/evloop", "replica/aio", "resp/words",
		"members/alarm", "fromredis",
		"clients/unixsocket",
		"clients/accounts", "internal/client", "members", "server/internal/console", "clients/diagnostics", "server/internal/diskspace", "clients/histogram", "members/sentinel", "clients/interest",
		"conf/tlsconf", "internal/malloc", "internal/memory"}, // to account for memory, and to give it back
	"backup": {"sm", "mvcc", "replica", "command", "resp", "internal/datadir", "internal/client"}, // a node without clients
	"cmd/redoubt": {"server", "conf", "backup", "cmd/redoubt/internal/status", "internal/client", "internal/datadir", "fromredis/redisdir", "internal/malloc", "cmd/redoubt/internal/procs",
		"cmd/redoubt/internal/descriptors", "cmd/redoubt/internal/pidfile", "cmd/redoubt/internal/logfile", "cmd/redoubt/internal/systemd"},

	"cmd/redoubt/internal/descriptors": {}, // the process and what is around it
	"cmd/redoubt/internal/logfile":     {},
	"cmd/redoubt/internal/pidfile":     {},
	"cmd/redoubt/internal/systemd":     {},
	"clients/unixsocket":               {},

	"clients/accounts":             {"acl", "command", "conf", "keyspace"}, // users, without sessions
	"members/alarm":                {},
	"replica/aio":                  {}, // files
	"internal/client":              {"resp"},
	"members":                      {"conf", "replica", "sm", "command", "keyspace", "mvcc", "resp", "members/alarm", "internal/client", "internal/datadir", "conf/tlsconf"}, // the members, without clients
	"server/internal/console":      {"internal/client"},
	"cmd/redoubt/internal/status":  {"internal/client"},
	"test/corpus":                  {"command", "resp/words", "keyspace", "mvcc", "resp"}, // runs scripts in process, among other ways
	"internal/datadir":             {},
	"clients/diagnostics":          {"resp"}, // the figures are a reply
	"server/internal/diskspace":    {"conf", "internal/datadir"},
	"clients/histogram":            {},
	"members/sentinel":             {"keyspace"},                                                                                                                                       // for its messages
	"internal/exact":               {},                                                                                                                                                 // arithmetic that is alike on every machine
	"fromredis":                    {"conf", "command", "keyspace", "mvcc", "sm", "members", "internal/datadir", "fromredis/redisdir", "fromredis/internal/redisrepl", "conf/tlsconf"}, // into the log, without clients
	"keyspace/geo":                 {"internal/exact"},
	"internal/glob":                {},
	"clients/interest":             {"mvcc"},
	"internal/lint":                {},
	"internal/malloc":              {},
	"internal/memory":              {"internal/malloc"},
	"replica/internal/raftwire":    {},
	"clients/evloop":               {"clients/uring"}, // sockets
	"conf/tlsconf":                 {"conf"},
	"clients/uring":                {},
	"resp/words":                   {},
	"keyspace/internal/origins":    {},
	"cmd/redoubt/internal/procs":   {},
	"mvcc/internal/slab":           {},
	"mvcc/internal/ranked":         {"mvcc/internal/slab"},
	"replica/internal/raftlog":     {"replica/aio"}, // Raft's entries, bytes to it; how they get to the disk
	"fromredis/redisdir":           {"rdb", "resp/words"},
	"fromredis/internal/redisrepl": {"fromredis/redisdir", "resp"},
	"test/redistest":               {"script/lua"}, // for tests only
}

// blackBoxes know the server by its command line and its protocol only: what lies in these folders may import the packages named here.
var blackBoxes = map[string][]string{
	"test":  {"test/corpus", "test/certs", "test/process", "test/wire"},
	"bench": {"bench/load", "test/process", "test/wire", "clients/uring"}, // system calls, of which its clients make many
}

// allowed returns what a folder may import.
func allowed(dir string) (imports []string, known bool) {
	if imports, known = mayImport[dir]; known {
		return imports, true
	}
	top, _, below := strings.Cut(dir, "/")
	imports, known = blackBoxes[top]
	return imports, known && below
}

func TestImports(t *testing.T) {
	for _, s := range sources(t) {
		if s.test || s.dir == "." {
			continue
		}
		imports, known := allowed(s.dir)
		if !known {
			t.Errorf("%s: the folder %s is not in the table of imports", s.name, s.dir)
			continue
		}
		for _, spec := range s.Imports {
			name, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				t.Fatal(err)
			}
			if ours, ok := strings.CutPrefix(name, module); ok && !slices.Contains(imports, ours) {
				t.Errorf("%s: %s may not import %s", s.at(spec), s.dir, ours)
			}
		}
	}
}

// core is what must be a pure function of the log.
var core = []string{"mvcc", "lease", "keyspace", "script", "command", "sm"}

// impureImports are what the core may not even import.
var impureImports = []string{"math/rand", "math/rand/v2", "crypto/rand", "net"}

// beside are the files of the core that may start a goroutine, and why nobody can see it in the log, on disk or in a reply.
var beside = map[string]string{}

func TestCoreIsPure(t *testing.T) {
	for _, s := range sources(t) {
		if s.test || !under(s.dir, core) {
			continue
		}
		for _, spec := range s.Imports {
			if name, _ := strconv.Unquote(spec.Path.Value); slices.Contains(impureImports, name) {
				t.Errorf("%s: the core imports %s", s.at(spec), name)
			}
		}
		impure(t, s)
	}
}
