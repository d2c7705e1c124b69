package corpus

import (
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// inspectingCommands do not count as a use of their keys.
var inspectingCommands = strings.Fields("EXISTS TYPE TTL PTTL EXPIRETIME PEXPIRETIME OBJECT REVISION HISTORY")

// useChecker is a Local that checks which keys each command counts as used.
type useChecker struct {
	*Local
	t *testing.T
}

// TestCommandsUseTheirKeys checks that a command which succeeds delays the eviction of the first
// key that it names, whether or not it changes that key. This includes the commands that Redis 7.0
// lacks; test/differential compares the others in more detail.
func TestCommandsUseTheirKeys(t *testing.T) {
	for _, path := range scripts(t) {
		local, err := NewLocal()
		if err != nil {
			t.Fatal(err)
		}
		local.space.AccessTracking = &keyspace.AccessTracking{}
		local.space.AccessTracking.Begin(localStart)
		local.space.AccessTracking.Set(keyspace.AccessSettings{Policy: keyspace.AllKeysLRU})
		run(t, path, useChecker{local, t})
		local.Close()
	}
}

func (c useChecker) Do(args []string) (string, error) {
	key := c.firstKey(args)
	before := c.handleOf(key)
	c.store.Access(before, 0)
	reply, err := c.Local.Do(args)
	if key != nil && before != 0 && before == c.handleOf(key) && !strings.HasPrefix(reply, "(error)") {
		if used := c.store.Accessed(before) != 0; used == slices.Contains(inspectingCommands, strings.ToUpper(args[0])) {
			c.t.Errorf("%q counts as a use of %s: %t", args, key, used)
		}
	}
	return reply, err
}

// firstKey returns nil if the command is invalid or names no key.
func (c useChecker) firstKey(args []string) []byte {
	var argv [][]byte
	for _, a := range args {
		argv = append(argv, []byte(a))
	}
	spec := c.table.Lookup(argv[0])
	if spec != nil && len(spec.Subcommands) > 0 && len(argv) > 1 {
		spec = spec.Lookup(argv[1])
	}
	if spec == nil || !spec.Arity.Allows(len(argv)) {
		return nil
	}
	if positions := spec.Keys.Positions(nil, argv); len(positions) > 0 {
		return argv[positions[0]]
	}
	return nil
}

// handleOf returns 0 if the key does not exist.
func (c useChecker) handleOf(key []byte) mvcc.KeyHandle {
	view := c.space.View(c.db, c.now, c.now, true)
	it, _ := view.FindUncounted(key)
	return it.KeyHandle
}
