package keyspace

// Semantics is a version of what commands do to the data. The state has one, which is the same on every member at each place of the log.
// Members with an older program apply the same entries, and a newer program applies entries again that were applied before it started. So a
// command may change only from a version on. Its handler, or the code that it calls, asks for that version:
//
//	if c.Tx.Since(keyspace.SemanticsOfTries) {
//		// the new way
//	}
//	// the old way, which must never change again
//
// A script can store whatever it observes, so all of that is part of the version too:
//
//   - every reply of a command that scripts may call, reads included, with the order of its elements;
//   - error texts, and which of several mistakes is reported;
//   - whether a command or option exists, its arity, and its ACL categories, even if scripts may not call it (command.Spec.Added);
//   - Lua's libraries and constants, and the steps and memory that a script is charged.
//
// Only the reply of a command that scripts may not call can change without a version. Idle asks its View. Stores cannot ask, so it reports
// arguments that write in any version.
type Semantics uint64

// The versions, oldest first. A change adds one at the end, with what it changes. A new command names its version in command.Spec.Needs. Versions are never
// removed or moved. internal/lint holds these rules, and sm's golden test holds what a log means at each version.
const (
	SemanticsFirst     Semantics = iota + 9 // the first release; no data is left of the versions before it
	SemanticsOfStreams                      // streams: their commands, and RESTORE of them
	SemanticsOfScripts                      // scripts and functions

	// SemanticsOfBounds bounds what a request makes, and a string by proto-max-bulk-len. A string with a gap is written without it.
	SemanticsOfBounds
	SemanticsOfCuts // LTRIM and XTRIM remove many elements in one change

	// SemanticsOfFollowing lets a group follow a server of Redis: see sm.Followed.
	SemanticsOfFollowing
	SemanticsOfUsers   // users of the whole cluster, and scripts that run for them
	SemanticsOfOrigins // entries name the clients of their requests, and the state keeps for each revision the one that made it

	// SemanticsOfNewerStreams has the options and commands on streams that Redis 7.0 does not have: deleting an entry can remove it from
	// groups, or be refused while a group needs it; producers can send an entry again without adding it twice; and XREADGROUP can claim
	// idle entries.
	SemanticsOfNewerStreams

	// SemanticsOfWork bounds the steps of a request: see Budget. What a script writes is bounded whoever runs it. The rights
	// for LEASE REVOKE are checked where it is applied.
	SemanticsOfWork

	// SemanticsOfScriptCosts counts all work and memory of scripts, limits what they cost to compile, and gives them the table server.
	SemanticsOfScriptCosts

	// SemanticsOfRedis8 makes the newer commands on streams do what redis-server 8 does. It has XIDMPRECORD, RESTORE of streams of Redis 8.6
	// and 8.8, trimming with ~ by the size of entries, and users that are limited to some databases.
	SemanticsOfRedis8

	SemanticsOfShards // a group can be one of several shards: see sm.SlotsCommand

	// SemanticsOfTxn has TXN and the writes of etcd's clients. A key that gets a value of another type begins a generation.
	SemanticsOfTxn

	// SemanticsOfDrafts lets large requests run beside the log: see package large.
	SemanticsOfDrafts

	// SemanticsOfLongStrings has drafts of strings, and writes a long string again less often: see mvcc.Tx.PatchLong.
	SemanticsOfLongStrings

	// SemanticsOfCopies lets a group follow another group, and has the log of changes say when slots come and go.
	SemanticsOfCopies

	// SemanticsOfLongPops removes very many items of a list in one change. A trial counts all members that a pop takes, even if they are the
	// whole key. The last edits of a result are never refused.
	SemanticsOfLongPops

	// SemanticsOfRelease4 has all changes between the releases 0.3.0 and 0.4.0. CHANGELOG.md lists those that users notice.
	SemanticsOfRelease4

	semanticsEnd
)

// SemanticsNewest is the newest version that this program knows.
const SemanticsNewest = semanticsEnd - 1

// PutInForce sets the version that commands ask for. Only the state machine calls it, when its log says so. The caller holds the store's lock,
// or is the only user of the Space.
func (s *Space) PutInForce(v Semantics) { s.semantics = v }

// Since reports whether a version, or a later one, is in force at this place of the log.
func (tx *Tx) Since(v Semantics) bool { return tx.space.semantics >= v }

// Since reports whether a version, or a later one, is in force. A view of the past goes by today's version.
func (v *View) Since(version Semantics) bool { return v.space.semantics >= version }

// Semantics returns the version in force, for comparison with the version that a command needs.
func (tx *Tx) Semantics() Semantics { return tx.space.semantics }

// Semantics returns the version in force. For a view of the past it is today's version as well.
func (v *View) Semantics() Semantics { return v.space.semantics }
