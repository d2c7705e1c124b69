package command

import (
	"errors"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/script"
)

// Errors of scripts.
const (
	errNoScript     Error = "NOSCRIPT No matching script. Please use EVAL."
	errNoScriptText Error = "NOSCRIPT No matching script."
	errNotBusy      Error = "NOTBUSY No scripts in execution right now."
	errScriptKilled Error = "ERR Script killed by user with SCRIPT KILL..."
	errBusyScript   Error = "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
	errBusyFunction Error = "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE."
	errKeysNegative Error = "ERR Number of keys can't be negative"
	errKeysTooMany  Error = "ERR Number of keys can't be greater than number of args"
	errScriptWrites Error = "ERR Can not execute a script with write flag using *_ro command."
	errScriptFlush  Error = "ERR SCRIPT FLUSH only support SYNC|ASYNC option"
	errScriptDebug  Error = "ERR Use SCRIPT DEBUG YES/SYNC/NO"
	errScriptOOM    Error = "OOM allow-oom flag is not set on the script, can not run it when used memory > 'maxmemory'"
	errNoDebugger   Error = "ERR there is no debugger for scripts here"
)

// Scripts are the commands that run scripts, and those that manage the stored ones.
func Scripts() []Spec {
	const cost = "That of the script's code and the commands that it calls."
	const notes = "The script decides what happens to its keys, so all that it may do is declared."
	run := func(s Spec) Spec {
		s.DocGroup = "scripting"
		s.Complexity = cost
		s.Arity = AtLeast(3)
		s.Flags |= NoScript | Stale | SkipMonitor | NoMandatoryKeys | Movable
		s.ACLCategories = acl.Scripting
		s.SemanticsMin = keyspace.SemanticsOfScripts
		return s
	}
	sub := func(s Spec) Spec {
		s.Flags |= RealStoreOnly
		s.DocGroup = "scripting"
		s.ACLCategories = acl.Scripting
		s.SemanticsMin = max(s.SemanticsMin, keyspace.SemanticsOfScripts)
		return s
	}
	return []Spec{
		run(Spec{Name: "EVAL", SinceVersion: "2.6.0",
			Syntax:  "script numkeys [key [key ...]] [arg [arg ...]]",
			Summary: "Run Lua source code atomically.",
			Keys:    KeysCounted(2).As("RW access update").WithNotes(notes),
			Write:   eval, WriteSize: DataDependent(), ScriptSource: ScriptText, RunNoWrites: evalRO}),
		run(Spec{Name: "EVALSHA", SinceVersion: "2.6.0",
			Syntax:  "sha1 numkeys [key [key ...]] [arg [arg ...]]",
			Summary: "Run a stored script, named by its SHA-1.",
			Keys:    KeysCounted(2).As("RW access update"),
			Write:   evalSHA, WriteSize: DataDependent(), ScriptSource: ScriptHash, RunNoWrites: evalSHARO}),
		run(Spec{Name: "EVAL_RO", SinceVersion: "7.0.0",
			Syntax:  "script numkeys [key [key ...]] [arg [arg ...]]",
			Summary: "Run Lua source code that may only read.",
			Keys:    KeysCounted(2).WithNotes(notes),
			Read:    evalRO, ScriptSource: ScriptText, ReadSize: ReadSize{Keys: ManyKeys}}),
		run(Spec{Name: "EVALSHA_RO", SinceVersion: "7.0.0",
			Syntax:  "sha1 numkeys [key [key ...]] [arg [arg ...]]",
			Summary: "Run a stored script that may only read.",
			Keys:    KeysCounted(2),
			Read:    evalSHARO, ScriptSource: ScriptHash, ReadSize: ReadSize{Keys: ManyKeys}}),
		{Name: "SCRIPT", SinceVersion: "2.6.0", DocGroup: "scripting",
			Summary:    "Groups the subcommands for stored Lua scripts.",
			Complexity: ContainerComplexity,
			Arity:      AtLeast(2), Flags: RealStoreOnly,
			Subcommands: []Spec{
				sub(Spec{Name: "LOAD", SinceVersion: "2.6.0",
					Syntax:     "script",
					Summary:    "Store a script in the whole group, and return its SHA-1.",
					Complexity: "O(B) for B bytes of source code.",
					Arity:      Exactly(3), Flags: NoScript | Stale,
					Tips:  []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
					Write: scriptLoad, WriteSize: Bounded(), UsesOnlyNamedKeys: true, InShards: AllShardsFirstReply}),
				sub(Spec{Name: "EXISTS", SinceVersion: "2.6.0",
					Syntax:     "sha1 [sha1 ...]",
					Summary:    "Tell for each SHA-1 whether its script is stored.",
					Complexity: "O(M) for M hashes.",
					Arity:      AtLeast(3), Flags: NoScript,
					Tips: []string{"request_policy:all_shards", "response_policy:agg_logical_and"},
					Read: scriptExists, InShards: AllShardsAnd}),
				sub(Spec{Name: "SHOW", SinceVersion: "8.0.0", SemanticsMin: keyspace.SemanticsOfValkeyOptions,
					Syntax:     "sha1",
					Summary:    "Return the text of a stored script, as in Valkey.",
					Complexity: "O(1)",
					Arity:      Exactly(3), Flags: NoScript | Stale,
					Read: scriptShow, InShards: OwnShard}),
				sub(Spec{Name: "FLUSH", SinceVersion: "2.6.0",
					Syntax:     "[ASYNC | SYNC]",
					Summary:    "Forget every stored script.",
					Complexity: "O(N) for N stored scripts.",
					Arity:      AtLeast(2), Flags: NoScript, Tips: []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
					Write: scriptFlush, WriteSize: Bounded(), InShards: AllShardsFirstReply}),
				sub(Spec{Name: "KILL", SinceVersion: "2.6.0",
					Summary:    "Abort a script that is running too long.",
					Complexity: "O(1)",
					RedisDifference: "It also aborts a script that has written, and rolls it back. It reaches only the scripts that " +
						"run [in the background](guarantees.md#large-commands): on any member, or with `client-scope node` on this one.",
					Arity: Exactly(2), Flags: NoScript | AllowBusy | ReadsAtOwner,
					Tips: []string{"request_policy:all_shards", "response_policy:one_succeeded"},
					Read: scriptKill, InShards: OwnShard}),
				sub(Spec{Name: "DEBUG", SinceVersion: "3.2.0",
					Syntax:          "YES | SYNC | NO",
					Summary:         "Accept the mode NO; there is no Lua debugger.",
					Complexity:      "O(1)",
					RedisDifference: "There is no debugger.",
					Arity:           Exactly(3), Flags: NoScript,
					Read: scriptDebug, InShards: OwnShard}),
				sub(Spec{Name: "HELP", SinceVersion: "5.0.0",
					Summary:    HelpSummary,
					Complexity: "O(1)",
					Arity:      Exactly(2), Flags: Loading | Stale,
					Read: helpOf(Scripts, "SCRIPT")}),
			}},
	}
}

// keysOfScript splits the arguments after the script into its keys and its other arguments.
func (a args) keysOfScript() (keys, others [][]byte, err error) {
	n, err := a.Int(2)
	switch {
	case err != nil:
		return nil, nil, err
	case n > int64(a.Len()-3):
		return nil, nil, errKeysTooMany
	case n < 0:
		return nil, nil, errKeysNegative
	}
	return a.From(3)[:n], a.From(3)[n:], nil
}

// scriptHash is a buffer for the hash of a script, which saves an allocation per call.
type scriptHash [script.HashSize]byte

// compute returns the hash of a text.
func (h *scriptHash) compute(text []byte) []byte { return script.AppendHash(h[:0], text) }

// normalize returns the hash that a client sent, in lower case, as hashes are stored.
func (h *scriptHash) normalize(sent []byte) []byte {
	if len(sent) != len(h) {
		return nil // matches no script
	}
	for i, c := range sent {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		h[i] = c
	}
	return h[:]
}

func eval(c *WriteCall) (resp.Value, error) {
	keys, others, err := c.keysOfScript()
	if err != nil {
		return resp.None, err
	}
	var h scriptHash
	hash := h.compute(c.At(1))
	text, stored := c.Tx.Script(hash)
	if !stored {
		text = string(c.At(1))
	}
	s, err := c.Scripting.compile(hash, text, stored, c.Tx)
	if err != nil {
		return resp.None, err
	}
	if !stored {
		// the script runs even if there is no space to store it
		if err := c.Tx.StoreScript(string(hash), text, false); err != nil && !errors.Is(err, keyspace.ErrScriptsFull) {
			return resp.None, err
		}
	}
	return c.runWithFlags(script.RunRequest{Script: s.Script, Keys: keys, Args: others}, s.Flags, &s.history)
}

func evalSHA(c *WriteCall) (resp.Value, error) {
	keys, others, err := c.keysOfScript()
	if err != nil {
		return resp.None, err
	}
	var h scriptHash
	hash := h.normalize(c.At(1))
	text, ok := c.Tx.Script(hash)
	if !ok {
		return resp.None, errNoScript
	}
	s, err := c.Scripting.compile(hash, text, true, c.Tx)
	if err != nil {
		return resp.None, err
	}
	return c.runWithFlags(script.RunRequest{Script: s.Script, Keys: keys, Args: others}, s.Flags, &s.history)
}

// runWithFlags runs a script or function according to its flags.
func (c *WriteCall) runWithFlags(r script.RunRequest, flags script.Flags, history *runHistory) (resp.Value, error) {
	oomErr := c.oomErr
	switch {
	case flags&script.NoWrites != 0, flags&script.AllowOOM != 0 && oomErr != ErrNoReplicas:
		oomErr = ""
	case flags&script.Shebang != 0 && oomErr == ErrNoReplicas:
		return resp.None, oomErr
	case flags&script.Shebang != 0 && oomErr != "":
		return resp.None, errScriptOOM
	case flags&script.Shebang != 0 && (c.isDatabaseFull || c.Tx.IsDatabaseFull(c.Tx.Database())):
		return resp.None, DatabaseFull(c.Tx.Database())
	}
	db := c.Tx.Database()
	defer c.Tx.Select(db)
	r.RandomSeed = uint32(c.Tx.Rand())
	r.ShortArguments, r.ShortReply = c.Tx.Since(keyspace.SemanticsOfShortDoubles), c.notation().isShort
	return c.Scripting.run(r, &c.Caller, c.Tx.ScriptLimits(), !c.DiscardReply, func(e *scriptRunner) {
		e.Tx = c.Tx
		e.readOnly = flags&script.NoWrites != 0
		e.oomErr, e.allowsFull = oomErr, flags&script.AllowOOM != 0
		if c.isDatabaseFull {
			e.fullDatabasePlusOne = db + 1
		}
		e.footprint = footprintCheck{c.Footprint, c.Tx.Keyspace(), c.Tx.Progress()}
		e.argv = c.args
		e.history = history
	})
}

func evalRO(c *ReadCall) (resp.Value, error) {
	var h scriptHash
	hash := h.compute(c.At(1))
	if !c.Attempt.replacesWrite() {
		return c.readScript(hash, string(c.At(1)), false)
	}
	text, stored := c.View.Script(hash)
	if !stored { // EVAL has to store it on all members
		return resp.None, errDiscarded
	}
	return c.readScript(hash, text, true)
}

func evalSHARO(c *ReadCall) (resp.Value, error) {
	var h scriptHash
	hash := h.normalize(c.At(1))
	text, ok := c.View.Script(hash)
	if !ok {
		return resp.None, errNoScript
	}
	return c.readScript(hash, text, true)
}

func (c *ReadCall) readScript(hash []byte, text string, stored bool) (resp.Value, error) {
	keys, others, err := c.keysOfScript()
	if err != nil {
		return resp.None, err
	}
	s, err := c.Scripting.compile(hash, text, stored, c.View)
	switch {
	case err != nil:
		return resp.None, err
	case !c.allowsFlags(s.Flags):
		return resp.None, errScriptWrites
	}
	return c.runReadOnly(script.RunRequest{Script: s.Script, Keys: keys, Args: others}, &s.history)
}

// runReadOnly runs a read-only script. All its commands see the same state. If the view may pause,
// that state is pinned, and other requests run every millisecond. If compaction removes the state,
// the script runs again without pauses.
func (c *ReadCall) runReadOnly(r script.RunRequest, history *runHistory) (resp.Value, error) {
	before := *c.View
	if !before.MayReleaseLock || !c.View.FixRevision() {
		return c.runOnView(r, history, false)
	}
	v, err := c.runOnView(r, history, true)
	if err != mvcc.ErrCompacted {
		return v, err
	}
	c.View.Release()
	*c.View = before
	if c.View.IsCompacted() {
		return v, err
	}
	return c.runOnView(r, history, false)
}

// runOnView runs the script on the call's view. The view does not pause within commands.
func (c *ReadCall) runOnView(r script.RunRequest, history *runHistory, pinned bool) (resp.Value, error) {
	pauses, db := c.View.MayReleaseLock, c.View.Database()
	c.View.MayReleaseLock = false
	defer func() {
		c.View.MayReleaseLock = pauses
		c.View.Select(db)
		c.View.CountWork(nil) // the counter belongs to this run
	}()
	r.RandomSeed = uint32(c.View.RandomSeed)
	r.ShortArguments, r.ShortReply = c.View.Since(keyspace.SemanticsOfShortDoubles), c.notation().isShort
	limits, timed := c.View.ScriptLimits(), (*ScriptTimeLimit)(nil)
	if pinned && c.TimeLimit != nil { // a script that holds the lock delays apply
		limits, timed = c.View.RelaxedScriptLimits(c.TimeLimit.MemoryLimitBytes), c.TimeLimit
	}
	if c.Attempt != nil {
		limits = c.Attempt.lower(limits)
	}
	v, err := c.Scripting.run(r, &c.Caller, limits, true, func(e *scriptRunner) {
		e.View = c.View
		e.readOnly = true
		e.viewIsPinned = pinned
		e.argv = c.args
		e.history = history
		e.timeLimit = timed
		e.attempt = c.Attempt
	})
	if timed != nil {
		timed.ExceededMemory = ExceedsScriptMemory(err)
	}
	return v, err
}

// compileError returns the reply for a text that does not compile.
func compileError(err error) error {
	var e script.CompileError
	if errors.As(err, &e) {
		return Error(e)
	}
	return err
}

func scriptLoad(c *WriteCall) (resp.Value, error) {
	hash, text := script.Hash(c.At(2)), string(c.At(2))
	if _, err := c.Scripting.compile([]byte(hash), text, false, c.Tx); err != nil {
		return resp.None, err
	}
	if err := c.Tx.StoreScript(hash, text, true); err != nil {
		return resp.None, err
	}
	return resp.BulkString(hash), nil
}

func scriptExists(c *ReadCall) (resp.Value, error) {
	list := make([]resp.Value, c.Len()-2)
	var h scriptHash
	for i, hash := range c.From(2) {
		_, ok := c.View.Script(h.normalize(hash))
		list[i] = intOf(ok)
	}
	return resp.Array(list...), nil
}

func scriptShow(c *ReadCall) (resp.Value, error) {
	var h scriptHash
	text, ok := c.View.Script(h.normalize(c.At(2)))
	if !ok {
		return resp.None, errNoScriptText
	}
	return resp.BulkString(text), nil
}

func scriptFlush(c *WriteCall) (resp.Value, error) {
	if c.Len() > 3 || c.Len() == 3 && !c.Is(2, "SYNC") && !c.Is(2, "ASYNC") {
		return resp.None, errScriptFlush
	}
	c.Tx.FlushScripts()
	c.Scripting.compiled.dropUnstored(c.Tx)
	return resp.OK(), nil
}

func scriptKill(c *ReadCall) (resp.Value, error) { return c.kill(scriptEngine, errBusyFunction) }

func (c *ReadCall) kill(kind engineKind, other Error) (resp.Value, error) {
	switch killed, others := c.Scripting.kill(kind); {
	case killed > 0:
		return resp.OK(), nil
	case others > 0:
		return resp.None, other
	}
	return resp.None, errNotBusy
}

func scriptDebug(c *ReadCall) (resp.Value, error) {
	switch {
	case c.Is(2, "NO"):
		return resp.OK(), nil
	case c.Is(2, "YES"), c.Is(2, "SYNC"):
		return resp.None, errNoDebugger
	}
	return resp.None, errScriptDebug
}
