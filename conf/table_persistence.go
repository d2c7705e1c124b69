package conf

import (
	"errors"
	"math"
	"strings"
)

const (
	whyRDB = "RDB files are always written in the same way, and a failed save refuses no write."
	whyAOF = "No commands are appended to a file of Redis; the Raft log takes its place. It is always on, and " +
		"`durability` says when it is synced."
)

// persistenceDirectives have defaults that describe this server: every write is logged and fsynced
// before it is acknowledged, and no snapshot is due.
func persistenceDirectives() []Directive {
	return []Directive{
		{Name: "save", Kind: SavePoints, Scope: Node, Mutable: true, Meaning: AcceptedWithNotice,
			Why: "Save points apply only with `keep-redis-files`, which they turn on at startup; the Raft log holds every acknowledged " +
				"write."},
		{Name: "dbfilename", Kind: String, Default: "dump.rdb", Scope: Node, Mutable: true, Protected: true, Meaning: Active,
			Summary:  "File in `dir` that SAVE and BGSAVE write, and that the first start imports.",
			validate: baseName("dbfilename can't be a path, just a filename", "")},
		{Name: "rdbcompression", Kind: Bool, valkeyValues: []string{"lzf", "lz4", "zstd"}, Default: "yes", Scope: Node, Mutable: true,
			Meaning: AcceptedWithNotice, Why: whyRDB},
		{Name: "rdbchecksum", Kind: Bool, Default: "yes", Scope: Node, Meaning: AcceptedWithNotice, Why: whyRDB},
		{Name: "rdb-del-sync-files", Kind: Bool, Default: "no", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice, Why: whyRDB},
		{Name: "rdb-save-incremental-fsync", Kind: Bool, Default: "yes", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice,
			Why: whyRDB},
		{Name: "rdb-key-save-delay", Kind: Integer, Min: math.MinInt32, Max: math.MaxInt32, Default: "0", Scope: Node, Mutable: true,
			Hidden: true, Meaning: AcceptedWithNotice, Why: whyRDB},
		{Name: "key-load-delay", Kind: Integer, Min: math.MinInt32, Max: math.MaxInt32, Default: "0", Scope: Node, Mutable: true,
			Hidden: true, Meaning: AcceptedWithNotice, Why: whyRDB},
		{Name: "loading-process-events-interval-bytes", Kind: Integer, Min: 1024, Max: math.MaxInt32, Default: "2097152", Scope: Node,
			Mutable: true, Hidden: true, Meaning: AcceptedWithNotice, Why: whyRDB},
		{Name: "stop-writes-on-bgsave-error", Kind: Bool, Default: "yes", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice,
			Why: whyRDB},
		{Name: "appendonly", Kind: Bool, Default: "yes", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice,
			Why: "The Raft log is always on. Without `keep-redis-files`, which yes turns on at startup, this only chooses what the first " +
				"start imports: Redis' append-only file with yes, its dump with no, and the newer one if it is not set."},
		{Name: "appendfsync", Kind: Enum, Values: []string{"everysec", "always", "no"}, Default: "always", Scope: Node, Mutable: true,
			Meaning: AcceptedWithNotice, Why: whyAOF},
		{Name: "appendfilename", Kind: String, Default: "appendonly.aof", Scope: Node, Meaning: Active,
			Summary:  "Name of Redis' append-only file, which the first start imports. Only `keep-redis-files` writes it.",
			validate: baseName("appendfilename can't be a path, just a filename", "appendfilename can't be empty")},
		{Name: "appenddirname", Kind: String, Default: "appendonlydir", Scope: Node, Meaning: Active,
			Summary:  "Folder in `dir` with the parts of that file.",
			validate: baseName("appenddirname can't be a path, just a dirname", "appenddirname can't be empty")},
		{Name: "no-appendfsync-on-rewrite", Kind: Bool, Default: "no", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice,
			Why: whyAOF},
		{Name: "auto-aof-rewrite-percentage", Kind: Integer, Max: math.MaxInt32, Default: "100", Scope: Node, Mutable: true,
			Meaning: AcceptedWithNotice, Why: whyAOF},
		{Name: "auto-aof-rewrite-min-size", Kind: Memory, Max: math.MaxInt64, Default: "64mb", Scope: Node, Mutable: true,
			Meaning: AcceptedWithNotice, Why: whyAOF},
		{Name: "aof-rewrite-incremental-fsync", Kind: Bool, Default: "yes", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice,
			Why: whyAOF},
		{Name: "aof-load-truncated", Kind: Bool, Default: "yes", Scope: Node, Mutable: true, Meaning: Active,
			Summary: "Whether the first start imports an append-only file that ends in the middle of a command."},
		{Name: "aof-use-rdb-preamble", Kind: Bool, Default: "yes", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice, Why: whyAOF},
		{Name: "aof-timestamp-enabled", Kind: Bool, Default: "no", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice, Why: whyAOF},
		{Name: "aof-disable-auto-gc", Kind: Bool, Default: "no", Scope: Node, Mutable: true, Meaning: AcceptedWithNotice, Why: whyAOF},
	}
}

// baseName returns a check for file names. path is the error text for a value with a slash. empty
// is the error text for an empty value, or "" if that is allowed.
func baseName(path, empty string) func(string) error {
	return func(value string) error {
		switch {
		case value == "" && empty != "":
			return errors.New(empty)
		case strings.ContainsAny(value, `/\`):
			return errors.New(path)
		}
		return nil
	}
}
