package command

import (
	"maps"
	"sync"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/script"
)

// Limits of the compiled scripts, as script.CompileCost counts.
const (
	compiledBytesMax = 128 << 20
	// Scripts that the state does not have are dropped when the cache has grown by a quarter and by
	// this much. It also lets a new text of EVAL_RO stay compiled until it is stored.
	unstoredBytesMax = 2 << 20
)

// compiledScript is a script with what this node knows about it.
type compiledScript struct {
	*script.Script
	isProvenReadOnly bool
	neverPublishes   bool
	neverWalks       bool
	history          runHistory
}

// scriptState is a keyspace.Tx or a keyspace.View.
type scriptState interface {
	Script(hash []byte) (text string, ok bool)
	ScriptLimits() keyspace.ScriptLimits
	Budget() *keyspace.StepBudget
}

// scriptCache holds compiled scripts. It is safe for concurrent use.
type scriptCache struct {
	mu             sync.RWMutex
	byHash, byText map[string]*compiledScript // the same scripts; a lookup by text saves its SHA-1
	bytes          int64
	bytesAfterDrop int64 // after the last call of dropUnstoredLocked
}

// find returns the script that the first argument of EVAL or EVALSHA names, or nil.
func (sc *scriptCache) find(source ScriptSource, name []byte) *compiledScript {
	var h scriptHash
	sc.mu.RLock()
	defer sc.mu.RUnlock()
	switch source {
	case ScriptText:
		return sc.byText[string(name)]
	case ScriptHash:
		if c := sc.byHash[string(name)]; c != nil {
			return c
		}
		return sc.byHash[string(h.normalize(name))]
	}
	return nil
}

func (sc *scriptCache) add(text string, c *compiledScript, state scriptState) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if sc.byHash[c.Hash] != nil { // another goroutine was faster
		return
	}
	if sc.bytes > sc.bytesAfterDrop+sc.bytesAfterDrop/4+unstoredBytesMax {
		sc.dropUnstoredLocked(state)
	}
	if sc.byHash == nil || sc.bytes+c.CompileCost.Bytes > compiledBytesMax { // scripts in use are soon compiled again
		sc.byHash, sc.byText = map[string]*compiledScript{}, map[string]*compiledScript{}
		sc.bytes, sc.bytesAfterDrop = 0, 0
	}
	sc.byHash[c.Hash], sc.byText[text] = c, c
	sc.bytes += c.CompileCost.Bytes
}

// dropUnstored drops the scripts that the state does not have.
func (sc *scriptCache) dropUnstored(state scriptState) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.dropUnstoredLocked(state)
}

func (sc *scriptCache) dropUnstoredLocked(state scriptState) {
	var h scriptHash
	maps.DeleteFunc(sc.byText, func(_ string, c *compiledScript) bool {
		_, stored := state.Script(append(h[:0], c.Hash...))
		if !stored {
			delete(sc.byHash, c.Hash)
			sc.bytes -= c.CompileCost.Bytes
		}
		return !stored
	})
	sc.bytesAfterDrop = sc.bytes
}
