package command

import (
	"bytes"

	"github.com/redoubt-db/redoubt/resp"
)

// ScriptObserver is notified of the commands that scripts call, on the node that replies to the
// client. It feeds INFO, SLOWLOG and MONITOR.
type ScriptObserver interface {
	// Called is called after each command of a script, with the script's current database and the
	// steps that the command took. A refused command did not run. argv is valid until Called
	// returns.
	Called(spec *Spec, db uint32, argv [][]byte, steps int, refused, failed bool)
	// Failed is called for an error that did not become the script's reply.
	Failed(text []byte)
}

// callObserved is Call with an observer.
func (n *ScriptCalls) callObserved(argv [][]byte, p resp.Protocol) (v resp.Value) {
	spec, err := n.admit(argv)
	if err != nil {
		v = ErrorReply(err)
	} else {
		v = n.run(spec, argv, p)
	}
	if spec == nil {
		spec = n.Table.Lookup(argv[0])
	}
	if spec != nil {
		n.observer.Called(spec, n.database(), argv, int(n.lastCallSteps), err != nil, v.IsError())
	}
	if v.IsError() {
		n.reportError()
		n.unreportedError = append(n.unreportedError, v.Text()...)
	}
	return v
}

func (n *ScriptCalls) database() uint32 {
	if n.Tx != nil {
		return n.Tx.Database()
	}
	return n.View.Database()
}

// reportError reports the last error to the observer.
func (n *ScriptCalls) reportError() {
	if len(n.unreportedError) > 0 {
		n.observer.Failed(n.unreportedError)
		n.unreportedError = n.unreportedError[:0]
	}
}

// reportReply is called with the script's reply. If a command's error became the reply, it is
// counted as the reply and not reported again.
func (n *ScriptCalls) reportReply(v resp.Value) {
	if n.observer != nil && !(v.IsError() && bytes.HasPrefix(v.Text(), n.unreportedError)) {
		n.reportError()
	}
}
