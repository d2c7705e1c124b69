package fromredis

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/sm"
)

// This file applies the replicaof line at a restart. The first startup is in Find.

// Restart describes the replicaof line of a node that restarts. Lines are "host port", or "".
type Restart struct {
	Line, LastLine string // of this startup and of the last one; equal unless an operator has edited it
	IsGiven        bool   // there is a line, which may say "no one"
	IsSingleNode   bool
}

// sourceAfter returns the address from which the group replicates after the restart, or "" for
// none. isEdit says that an operator has just asked for that source.
func (r Restart) sourceAfter(now sm.ReplicationSource) (address string, isEdit bool) {
	current, wanted, last := "", addressOf(r.Line), addressOf(r.LastLine)
	if now.Active() {
		current = now.Address
	}
	isEdit = wanted != last
	switch {
	case r.IsSingleNode && isEdit:
		return wanted, true
	case r.IsSingleNode && r.IsGiven && now.Phase != sm.ReplicationEnded: // an old line never undoes a promotion
		return wanted, false
	case isEdit && (current == last || current == "") && now.Address != wanted:
		return wanted, true // otherwise another member has applied the edit, or a command has come since
	}
	return current, false
}

func addressOf(line string) string {
	if host, port, found := strings.Cut(line, " "); found {
		return net.JoinHostPort(host, port)
	}
	return ""
}

// ApplyRestart changes the group's source as the configuration asks. It must be called before Tick,
// which would connect to the old source. It fails if a new line would replace the group's own data.
func (i *Importer) ApplyRestart(r Restart) error {
	now := i.machine.ReplicationSource()
	address, isEdit := r.sourceAfter(now)
	var err error
	switch {
	case address == "" && !now.Active(), now.Active() && address == now.Address:
		return nil
	case i.machine.Slots() != nil:
		return errors.New("replicaof cannot change the source of a shard: undo the edit of that line, and use RAFT SHARD FOLLOW")
	case address == "":
		err = i.StopReplication()
	default:
		err = i.StartReplication(address)
	}
	switch {
	case err == nil:
		i.Log.Info("This start has changed the replication source, as replicaof says", "was", now.Address, "is", address)
	case errors.Is(err, commit.ErrUndecided):
		return fmt.Errorf("change the replication source: %w", err)
	case isEdit:
		return fmt.Errorf("cannot apply the line \"replicaof %s\"; to keep the data, start without it: %w", r.Line, err)
	}
	return nil // an old line that would replace the data gets the warning about a line that is not in force
}

// SyncDirective makes replicaof show the group's source, for CONFIG GET and CONFIG REWRITE.
func (i *Importer) SyncDirective() {
	i.directiveMu.Lock()
	defer i.directiveMu.Unlock()
	if i.initialSourceAddress.Load() != nil || i.Importing() || i.machine.Slots() != nil {
		return
	}
	now, line := i.machine.ReplicationSource(), "no one"
	if host, port, err := net.SplitHostPort(now.Address); err == nil && now.Active() {
		line = host + " " + port
	}
	if cmp.Or(i.Conf.String("replicaof"), "no one") == line {
		return
	}
	if err := i.Conf.Adopt([][2]string{{"replicaof", line}}); err != nil {
		i.Log.Debug("replicaof cannot show the source", "err", err)
	}
}
