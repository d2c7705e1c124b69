package commit

import (
	"bytes"
	"errors"
	"strings"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// This file has the writes that do not come from an event loop: expiry, compaction, changes of
// users, and data copied from another server.

// ErrUndecided is the error of a request whose batch has failed. The request may or may not have
// been applied.
var ErrUndecided = errors.New("server: request was not settled")

// undecidedError is ErrUndecided with the error reply that a client's write would have received.
type undecidedError string

func (undecidedError) Error() string { return ErrUndecided.Error() }
func (undecidedError) Unwrap() error { return ErrUndecided }

// ErrorReply returns the reply for a client whose command failed with ErrUndecided. It is NoQuorum
// only if the request will never be applied.
func ErrorReply(err error) resp.Value {
	var reply undecidedError
	if !errors.As(err, &reply) {
		return OutcomeUnknown
	}
	return resp.Error(strings.TrimSpace(string(reply[1:])))
}

// ReplyCallback receives the reply to a request, in RESP2. If the batch failed, the reply is
// NoQuorum, OutcomeUnknown or ReplyLost. The function must not block or keep the reply.
type ReplyCallback = func(reply []byte, failed bool)

// Submit proposes a command of the node itself in the next batch. done may be nil.
func (w *Writer) Submit(db uint32, args [][]byte, done ReplyCallback) {
	if done == nil {
		done = func([]byte, bool) {}
	}
	w.SubmitFor("", db, args, done)
}

// SubmitFor is Submit for a command that a client could send. client is the name that the log keeps
// for its changes. The state machine itself names the changes of internal commands. If some member
// may not know the command, nothing is proposed, and done gets an error reply at once.
func (w *Writer) SubmitFor(client string, db uint32, args [][]byte, done ReplyCallback) {
	w.submit(client, db, args, false, done)
}

// SubmitDurable is Submit for a request that must be on the disks of a quorum when it is applied,
// also with "durability replicated". So are all requests before it then.
func (w *Writer) SubmitDurable(db uint32, args [][]byte, done ReplyCallback) {
	w.submit("", db, args, true, done)
}

func (w *Writer) submit(client string, db uint32, args [][]byte, durable bool, done ReplyCallback) {
	if !w.machine.InForce(args) {
		done(command.NotEnabled(strings.ToLower(strings.TrimSpace(string(args[0])))).Encode(resp.RESP2), false)
		return
	}
	batch := w.Batcher.OpenFor(sm.RequestSize(args))
	batch.RequiresSync = batch.RequiresSync || durable
	if args[0][0] != ' ' {
		w.appendClientName(batch, client)
	}
	batch.EncodedRequests = sm.AppendCommand(batch.EncodedRequests, db, args)
	addRequestOp(batch, done)
	w.Batcher.Done()
}

// SubmitEncoded proposes a request of about size bytes, which appendTo encodes. client is as for
// SubmitFor, or empty if the state machine names the changes.
func (w *Writer) SubmitEncoded(client string, size int, appendTo func([]byte) []byte, done ReplyCallback) {
	batch := w.Batcher.OpenFor(size)
	if client != "" {
		w.appendClientName(batch, client)
	}
	batch.EncodedRequests = appendTo(batch.EncodedRequests)
	addRequestOp(batch, done)
	w.Done(batch, nil)
}

// addRequestOp adds the op for the request that was just appended to a batch, and returns it.
func addRequestOp(batch *Batch, done ReplyCallback) *sm.LocalOp {
	batch.RequestCount++
	batch.LocalState.Ops = append(batch.LocalState.Ops, sm.LocalOp{Kind: sm.OpRequest, ReplyReceiver: done, Proto: resp.RESP2})
	return &batch.LocalState.Ops[len(batch.LocalState.Ops)-1]
}

// appendClientName appends a client's name to a batch, for the request that is appended next.
func (w *Writer) appendClientName(batch *Batch, client string) {
	if w.LogsClientNames() {
		batch.EncodedRequests = batch.LocalState.SwitchClient(batch.EncodedRequests, client)
	}
}

// LogsClientNames reports whether log entries may contain the names of clients. They may as soon as
// all members can read such entries.
func (w *Writer) LogsClientNames() bool {
	return w.machine.Semantics() >= uint64(keyspace.SemanticsOfOrigins)
}

// Await is Submit for goroutines that may block. An event loop must not call it.
func (w *Writer) Await(db uint32, args ...[]byte) error {
	result := make(chan error, 1)
	w.Submit(db, args, func(reply []byte, failed bool) {
		switch {
		case failed:
			result <- undecidedError(reply)
		case bytes.HasPrefix(reply, []byte("-")):
			result <- errors.New(string(reply[1:]))
		default:
			result <- nil
		}
	})
	return <-result
}

// Tick advances log time to this node's estimate.
func (w *Writer) Tick() error { return w.Await(0, []byte(command.Tick)) }

// Ask submits a durable request and returns its reply, which must be a single line. It blocks, so a
// loop must not call it.
func (w *Writer) Ask(args [][]byte) (string, error) {
	type answer struct {
		reply string
		err   error
	}
	result := make(chan answer, 1)
	w.SubmitDurable(0, args, func(reply []byte, failed bool) {
		text := strings.TrimSpace(string(reply))
		switch {
		case failed:
			result <- answer{"", undecidedError(reply)}
		case strings.HasPrefix(text, "-"):
			result <- answer{"", errors.New(strings.TrimPrefix(text, "-ERR "))}
		default:
			result <- answer{text, nil}
		}
	})
	a := <-result
	return a.reply, a.err
}

// AwaitReadIndex returns when this node has applied everything that was committed before the call.
// It blocks, so a loop must not call it.
func (w *Writer) AwaitReadIndex() error {
	done := make(chan error, 1)
	w.replica.ReadIndex(func(err error) { done <- err })
	return <-done
}
