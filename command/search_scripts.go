package command

import (
	"errors"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// A script may search only if it runs on one node. In the log, the results and the cost of a search
// would have to be the same on all members, whatever their versions and their local indexes.

const errSearchInLog Error = "ERR search commands are allowed only in read-only scripts: use EVAL_RO, EVALSHA_RO or FCALL_RO"

// StoreScript has the argument "script". It stores a text as EVAL does, without running it. So a
// no-writes script runs on one node, also the first time.
const StoreScript = " STORE-SCRIPT"

func storeScriptCommand() Spec {
	return Spec{Name: StoreScript, SinceVersion: "redoubt", DocGroup: "redoubt", SemanticsMin: keyspace.SemanticsOfDocuments,
		Syntax:     "script",
		Summary:    "Store the text of a script for EVALSHA.",
		Complexity: "O(B) for B bytes of source code.",
		Arity:      Exactly(2), Flags: Internal | RealStoreOnly, UsesOnlyNamedKeys: true,
		Write: storeScript}
}

func storeScript(c *WriteCall) (resp.Value, error) {
	var h scriptHash
	if err := c.Tx.StoreScript(string(h.compute(c.At(1))), string(c.At(1)), false); !errors.Is(err, keyspace.ErrScriptsFull) {
		return resp.OK(), err
	}
	return resp.OK(), nil
}

func (s *Spec) isSearch() bool { return s.ACLCategories&acl.Search != 0 }

// callSearch runs a search for a restricted user. Only its handler knows which keys it needs.
func (c *aclCheckedCommands) callSearch(argv [][]byte, p resp.Protocol) resp.Value {
	c.readCall.Caller = Caller{Rights: c.caller.Rights}
	defer func() { c.readCall.Caller = Caller{} }()
	v := c.ScriptCalls.Call(argv, p)
	for _, denial := range c.readCall.Denials {
		denial.FromScript = true
		if len(c.caller.Denials) < denialsMax {
			c.caller.Denials = append(c.caller.Denials, denial)
		}
	}
	return v
}
