package keyspace

// SemanticsVersion is a version of what commands do to the data. The version is part of the
// replicated state, so it is the same on every member at each position of the log. Members with an
// older program apply the same entries, and a newer program may replay entries that were first
// applied by an older one. So the behavior of a command may change only with a new version. Its
// handler, or the code that it calls, checks for that version:
//
//	if c.Tx.Since(keyspace.SemanticsOfRelease5) {
//		// the new way
//	}
//	// the old way, which must never change again
//
// A script can store whatever it observes, so all of this is part of the version too:
//
//   - every reply of a command that scripts may call, including reads, with the order of its
//     elements;
//   - error texts, and which of several errors is reported;
//   - whether a command or option exists, its arity, and its ACL categories, even if scripts may
//     not call it (command.Spec.ScriptSemanticsMin);
//   - Lua's libraries and constants, and the steps and memory that a script is charged.
//
// Only the reply of a command that scripts may not call can change without a version.
// command.Spec.ReplyIfNoOp checks the version of its View. command.Spec.WritesIf has no access to
// the version, so it reports arguments that write in any version.
type SemanticsVersion uint64

// The versions, oldest first. A new one is added at the end, with a comment on what it changes. A
// new command names its version in command.Spec.SemanticsMin. Versions are never removed or
// reordered. internal/lint enforces these rules, and sm's golden test fixes what a log means at
// each version.
const (
	SemanticsFirst     SemanticsVersion = iota + 9 // the first release; no data from earlier versions exists
	SemanticsOfStreams                             // streams: their commands, and RESTORE of them
	SemanticsOfScripts                             // scripts and functions

	// SemanticsOfBounds limits the memory of a request's result, and limits strings by
	// proto-max-bulk-len. The gap in a sparse string is not written.
	SemanticsOfBounds
	SemanticsOfBulkTrim // LTRIM and XTRIM remove many elements in one change

	// SemanticsOfReplicaGroups lets a group replicate from a Redis server: see
	// sm.ReplicationSource.
	SemanticsOfReplicaGroups
	SemanticsOfUsers   // users that are shared by the whole group, and scripts that run with their permissions
	SemanticsOfOrigins // entries name the clients of their requests, and the state records the client of each revision

	// SemanticsOfNewerStreams has the options and commands on streams that Redis 7.0 does not have:
	// deleting an entry can remove it from groups, or be refused while a group needs it; producers
	// can send an entry again without adding it twice; and XREADGROUP can claim idle entries.
	SemanticsOfNewerStreams

	// SemanticsOfWork limits the steps of a request: see StepBudget. The writes of a script are
	// bounded regardless of what runs it. The permissions for LEASE REVOKE are checked in apply.
	SemanticsOfWork

	// SemanticsOfScriptCosts counts all work and memory of scripts, limits the cost of compiling
	// them, and gives them the Lua table "server".
	SemanticsOfScriptCosts

	// SemanticsOfRedis8 makes the newer commands on streams do what redis-server 8 does. It has
	// XIDMPRECORD, RESTORE of streams of Redis 8.6 and 8.8, trimming with ~ by the size of entries,
	// and users that are limited to some databases.
	SemanticsOfRedis8

	SemanticsOfShards // a group can be one of several shards: see sm.SlotsCommand

	// SemanticsOfTxn has TXN and the writes of etcd clients. A key that gets a value of another
	// type starts a new generation.
	SemanticsOfTxn

	// SemanticsOfStagedKeys lets large requests run in the background: see package large.
	SemanticsOfStagedKeys

	// SemanticsOfLongStrings has staged strings, and rewrites a long string less often: see
	// mvcc.Tx.PatchLong.
	SemanticsOfLongStrings

	// SemanticsOfCopies lets a group replicate from another group, and reports slot moves in the
	// change feed.
	SemanticsOfCopies

	// SemanticsOfLongPops removes very many items of a list in one change. A bounded attempt counts
	// all members that a pop removes, even if they are the whole key. The last edits of a result
	// are never refused.
	SemanticsOfLongPops

	// SemanticsOfRelease4 has all changes between the releases 0.3.0 and 0.4.0. CHANGELOG.md lists
	// those that users notice.
	SemanticsOfRelease4

	// SemanticsOfRelease5 has all changes between the releases 0.4.0 and 0.5.0.
	SemanticsOfRelease5

	// SemanticsOfRelease6 has all changes between the releases 0.5.0 and 0.6.0.
	SemanticsOfRelease6

	semanticsEnd
)

// SemanticsNewest is the newest version that this program knows.
const SemanticsNewest = semanticsEnd - 1

// SetSemantics sets the version in force. Only the state machine calls it, as directed by the log.
// The caller holds the store's lock, or is the only user of the Space.
func (s *Space) SetSemantics(v SemanticsVersion) { s.semantics = v }

// Since reports whether a version, or a later one, is in force at this position of the log.
func (tx *Tx) Since(v SemanticsVersion) bool { return tx.space.semantics >= v }

// Since reports whether a version, or a later one, is in force. A historical view uses the current
// version.
func (v *View) Since(version SemanticsVersion) bool { return v.space.semantics >= version }

// Semantics returns the version in force, for comparison with the version that a command needs.
func (tx *Tx) Semantics() SemanticsVersion { return tx.space.semantics }

// Semantics returns the version in force. A historical view uses the current version.
func (v *View) Semantics() SemanticsVersion { return v.space.semantics }
