package command

import (
	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// Errors of OBJECT FREQ and IDLETIME. maxmemory-policy determines which of the two is tracked.
const (
	errNoLFU Error = "ERR An LFU maxmemory policy is not selected, access frequency not tracked. " + whenSwitching
	errLFU   Error = "ERR An LFU maxmemory policy is selected, idle time not tracked. " + whenSwitching

	whenSwitching = "Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust."
)

// objects are the subcommands of OBJECT.
func objects() []Spec {
	object := func(name, since, summary string, read func(*ReadCall) (resp.Value, error)) Spec {
		return Spec{Name: name, SinceVersion: since, DocGroup: "generic",
			Syntax:     "key",
			Summary:    summary,
			Complexity: "O(1)",
			Arity:      Exactly(3), Keys: KeyAt(2).As("RO"), ACLCategories: acl.Keyspace, Tips: []string{"nondeterministic_output"},
			Read: read}
	}
	perMember := func(s Spec) Spec { // each member has its own access statistics
		s.Scope = MemberScope
		return s
	}
	return []Spec{
		object("ENCODING", "2.2.3", "Name the encoding that Redis would use for the value.", objectEncoding),
		perMember(object("FREQ", "4.0.0", "Read the usage counter by which LFU and adaptive policies rank the key.", objectFreq)),
		perMember(object("IDLETIME", "2.2.3", "Tell how many seconds ago the key was last used.", objectIdleTime)),
		object("REFCOUNT", "2.2.3", "Answer 1, or the count that Redis shows for a shared integer.", objectRefCount),
		{Name: "HELP", SinceVersion: "6.2.0", DocGroup: "generic",
			Summary:    HelpSummary,
			Complexity: "O(1)",
			Arity:      Exactly(2), Flags: Loading | Stale | Immediate, ACLCategories: acl.Keyspace,
			Read: helpOf(Generics, "OBJECT")},
	}
}

func objectEncoding(c *ReadCall) (resp.Value, error) {
	it, ok := c.View.Find(c.At(2))
	if !ok {
		return resp.Null(), nil
	}
	return resp.BulkString(c.View.Encoding(it)), nil
}

func objectFreq(c *ReadCall) (resp.Value, error) {
	it, ok := c.View.Find(c.At(2))
	switch policy := c.View.AccessSettings().Policy; {
	case !ok:
		return resp.Null(), nil
	case !policy.LFU() && !policy.Adaptive():
		return resp.None, errNoLFU
	}
	return resp.Int(int64(c.View.Frequency(it))), nil
}

func objectIdleTime(c *ReadCall) (resp.Value, error) {
	it, ok := c.View.Find(c.At(2))
	switch {
	case !ok:
		return resp.Null(), nil
	case c.View.AccessSettings().Policy.LFU():
		return resp.None, errLFU
	}
	return resp.Int(c.View.IdleTime(it) / 1000), nil
}

// Redis shares one object among all values that are the same small integer. Its OBJECT REFCOUNT
// shows this number for objects that are never freed.
const (
	sharedIntegers = 10000
	sharedRefCount = 1<<31 - 1
)

func objectRefCount(c *ReadCall) (resp.Value, error) {
	it, ok := c.View.Find(c.At(2))
	if !ok {
		return resp.Null(), nil
	}
	if it.Type == mvcc.String && it.EncodingHint == keyspace.HintContent && it.ValueLen <= len("9999") &&
		!c.View.AccessSettings().NoSharedIntegers {
		if n, ok := parseInt(c.View.Value(it)); ok && 0 <= n && n < sharedIntegers {
			return resp.Int(sharedRefCount), nil
		}
	}
	return resp.Int(1), nil
}
