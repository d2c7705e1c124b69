package command

import (
	"errors"
	"fmt"
	"strings"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/script"
)

// This file distinguishes the limits of this server from the errors that Redis has too. Exceeding a
// limit rolls back a whole MULTI block, while a Redis error is only the reply to one command.

// ErrNoMemory is the reply to a background request that does not fit into memory.
const ErrNoMemory Error = "ERR the request needs more memory than the node has free, which is the limit while max-result-size is 0; it " +
	"was rolled back: do the work in parts"

// LimitError is the error of a request that has exceeded a limit.
type LimitError struct {
	Reply          Error
	IsScriptMemory bool // the limit is the memory of a script
}

func (e LimitError) Error() string { return string(e.Reply) }
func (e LimitError) Unwrap() error { return e.Reply }

// IsLimit reports whether a command has failed because it exceeded a limit on its work.
func IsLimit(err error) bool {
	if _, ok := err.(LimitError); ok {
		return true
	}
	return err == keyspace.ErrTooSlow || err == keyspace.ErrTooMuch || err == error(Error(script.ErrTooLarge)) ||
		err == error(errLibrariesLarge)
}

// ExceedsScriptMemory reports whether a script has failed because it exceeded its memory limit.
func ExceedsScriptMemory(err error) bool {
	var limit LimitError
	return errors.As(err, &limit) && limit.IsScriptMemory
}

// ScriptMemoryError returns the error of a script that needed more memory than its limit.
func ScriptMemoryError(limit int64) error {
	return LimitError{Error(fmt.Sprintf("ERR the script held more than %d bytes and was taken back; script-memory-max sets the limit",
		limit)), true}
}

// TimeLimitError returns the error of a request that has run for more than that many milliseconds.
func TimeLimitError(millis int64) error {
	return LimitError{Reply: Error(fmt.Sprintf("ERR the request took more than %d ms and was rolled back; request-time-max sets the limit",
		millis))}
}

// abortedScriptError returns the error of a script that was aborted.
func abortedScriptError(err error) error {
	var limit *script.LimitError
	switch {
	case !errors.As(err, &limit):
		return errScriptKilled
	case limit.Resource == script.Steps:
		return LimitError{
			Reply: Error(fmt.Sprintf("ERR the script took more than %d steps and was taken back; script-steps-max sets the limit",
				limit.Limit)),
		}
	}
	return ScriptMemoryError(limit.Limit)
}

// ExecAbort returns the reply to EXEC for a transaction that had no effect because of an error
// reply.
func ExecAbort(reason resp.Value) resp.Value {
	return resp.Error("EXECABORT Transaction discarded because of: " + strings.TrimPrefix(string(reason.Text()), "ERR "))
}

// ScriptTimeLimit lets a read-only script exceed the default limits, because its node limits it by
// real time.
type ScriptTimeLimit struct {
	MemoryLimitBytes int64        // the memory limit, unless script-memory-max is set or its default is higher
	CheckTime        func() error // called about every millisecond; an error aborts the script

	ExceededMemory bool // set by the call if the script exceeded its memory limit
}
