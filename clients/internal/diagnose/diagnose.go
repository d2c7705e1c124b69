// Package diagnose reports on the commands of a node: which there are (COMMAND), and what they have
// cost (SLOWLOG, COMMANDLOG, LATENCY and the statistics by slot). Package clients takes the
// measurements, and package diagnostics stores them.
//
// It starts no goroutine. Handlers run on the session's loop, and LATENCY DOCTOR on the pool.
package diagnose

import (
	"time"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/clients/internal/grouplog"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/budget"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/resp"
)

// Env is what the commands use of a node.
type Env struct {
	Stats                       *diagnostics.Stats
	LargeRequests, LargeReplies *diagnostics.CommandLog

	Table func() *command.Table // the commands as clients see them
	// StatsOf returns the statistics of a command and its subcommands, or of one subcommand for a
	// name such as "config|set".
	StatsOf func(name string) []*diagnostics.CommandStats

	Uptime       func() time.Duration
	GroupLatency func() diagnostics.GroupLatency
	Admission    func() budget.Stats
	KeyBytes     func(db uint32, key []byte) int64 // takes the store's lock

	logIDs [3]grouplog.Numbering // of the command logs

	infoOfAll, docsOfAll tableReply
}

// Session is the connection that has sent a command.
type Session interface {
	grouplog.Session
	Proto() resp.Protocol
	RunOnPool(work func() resp.Value) resp.Value
	Rights() *acl.Rights // nil if its user may do everything
}

type (
	sessionCommand = declare.Command[Session]
	run            = func(s Session, args [][]byte) resp.Value
)
