package members

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members/internal/lifecycle"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
)

// A survivor resumes its group in three steps. The file RESUMING exists from the first to the last,
// so a startup after a crash continues:
//
//	beginResume        writes the file; then the whole log is applied, and the process restarts
//	RecoverForResume   does the rest of what redoubt recover does, before anything is opened
//	FinishResume       drops keys and raises the alarm, before clients are served or nodes can join
const (
	// resumeBeginMax is the age from which a decision that has had no effect yet is made again.
	// Only release 0.7.0 leaves such a file.
	resumeBeginMax = time.Minute

	// The new group skips more revisions than the old one can have used without the survivor.
	skippedRevisionsMin      = 1_000_000_000
	skippedRevisionsPerMilli = 1000

	lossAdvice = "; run RAFT ALARM DISARM DATALOSS when you have taken note"
)

// resumePlan is the content of the file RESUMING, as JSON.
type resumePlan struct {
	Time             time.Time   `json:"time"`
	HasBegun         bool        `json:"begun"` // the files may no longer fit the old group
	Loss             dataLoss    `json:"loss"`  // with the ID of the old group
	SkippedRevisions uint64      `json:"skip"`
	DropsKeys        bool        `json:"drop"`
	IsKeyless        bool        `json:"keyless,omitempty"` // see lifecycle.Report.IsKeyless
	Members          []sm.Member `json:"members"`
	ScanSeed         uint64      `json:"seed"`
	Timing           RaftTiming  `json:"timing"`

	EvictionEdits []map[string]string `json:"eviction_edits,omitempty"` // see evictionState.droppable
}

// readResumePlan returns nil if there is no such file.
func readResumePlan(dir string) (*resumePlan, error) {
	path := filepath.Join(dir, datadir.Resuming)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var p resumePlan
	if err == nil && (json.Unmarshal(text, &p) != nil || p.Loss.GroupID == 0) {
		err = datadir.DamageError(dir, path+" is damaged")
	}
	return &p, err
}

func (p *resumePlan) write(dir string) error {
	text, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return datadir.WriteAtomic(filepath.Join(dir, datadir.Resuming), append(text, '\n'))
}

// writeMembers keeps the addresses of the old members, which are about to join.
func (p *resumePlan) writeMembers(dir string, groupID uint64) error {
	return (&membersFile{groupID: groupID, scanSeed: p.ScanSeed, wantsToVote: true, members: p.Members, timing: p.Timing}).write(dir)
}

func (l *Lifecycle) beginResume(d lifecycle.Decision, self *lifecycle.Report) error {
	g := l.g
	records, _ := l.records()
	now, lastWrite, slots := g.Clock.WallClock(), time.UnixMilli(g.machine.LogTime()), g.machine.Slots()
	end := lifecycle.LogEnd{GroupID: g.replica.Cluster(), Term: self.LogTerm, Index: self.LogIndex}
	p := resumePlan{
		Time: now, HasBegun: true, IsKeyless: self.IsKeyless(), Members: g.loggedMembers(), Timing: g.JoinPlan.Timing,
		Loss: dataLoss{GroupID: end.GroupID, Predecessors: newest(append(records.loss.Predecessors, end.GroupID)),
			Inherited: newest(append(records.loss.Inherited, end)),
			WasShard:  slots != nil && (!slots.Suspended || records.loss.WasShard)},
		SkippedRevisions: skippedRevisionsMin + skippedRevisionsPerMilli*uint64(max(0, now.Sub(lastWrite).Milliseconds())),
		// A lost write may have changed any key. A replica group gets it from its source.
		DropsKeys: (d.DropsKeys || slices.Contains(g.Corrupted(), g.replica.ID())) && !g.machine.IsReplica(),
	}
	p.Loss.Tickets = records.loss.Tickets
	if g.ownTicket() != "" {
		p.Loss.Tickets = newest(append(p.Loss.Tickets, hashTicket(g.ownTicket())))
	}
	p.ScanSeed, _ = g.machine.Seed()
	p.EvictionEdits = g.evictionEdits(slices.Collect(maps.Values(l.hellos)))
	p.Loss.Reason = fmt.Sprintf("too few voters had all their data, so the group resumed at %s with that of %s: writes after revision %d "+
		"(%s) may be lost",
		now.UTC().Format(time.RFC3339), g.OwnAddresses.ClientAddress, g.revision(), lastWrite.UTC().Format(time.RFC3339))
	if state, isOpen := g.evictionState(); isOpen && p.DropsKeys && state.droppable(p.EvictionEdits).Policy != keyspace.NoEviction {
		p.Loss.Reason += "; all keys that may be evicted were dropped"
	}
	if self.IsKeyless() && len(self.Members) == 1 { // a single node in memory has lost nothing that anybody expects
		p.Loss.Reason = ""
	}
	if err := l.saveKeyless(self); err != nil {
		return err
	}
	return p.write(g.DataDir)
}

// applyWholeLog does the first step of the recovery while the state is still in memory. If it
// fails, the next process loads the state once more to repeat it.
func (l *Lifecycle) applyWholeLog() {
	dir := l.g.DataDir
	if l.report.Load().IsKeyless() {
		return
	}
	err := errors.Join(replica.ApplyWholeLog(l.g.replica), datadir.Remove(dir, datadir.RaftBeforeRecover))
	if err == nil && l.g.machine.IsInMemory() {
		if l.dropsAllKeys() {
			return
		}
		if err := l.g.machine.SaveToDisk(); err != nil {
			l.g.Log.Error("The keys could not be saved for the restart, so the group resumes without them", "err", err)
			return
		}
	}
	if err == nil {
		err = datadir.WriteAtomic(filepath.Join(dir, datadir.Unfinished), []byte(datadir.RecoverMark))
	}
	if err != nil {
		l.g.Log.Warn("The end of the log is applied after the restart", "err", err)
	}
}

// RecoverForResume makes the directory that of a new group, if its node has decided to resume. The
// caller must not hold the directory's lock. recoverDir takes it, and can continue after a crash.
func RecoverForResume(dir string, now time.Time, recoverDir func(skippedRevisions uint64) error) error {
	if !datadir.Has(dir, datadir.Resuming) {
		return nil
	}
	for {
		p, err := advanceResume(dir, now)
		if p == nil || err != nil {
			return err
		}
		if err = recoverDir(p.SkippedRevisions); errors.Is(err, datadir.ErrDamaged) {
			err = datadir.MarkDamaged(dir, datadir.DamageReason(err))
		}
		if err != nil {
			return err
		}
	}
}

// advanceResume does the steps before and after the recovery. It returns a plan if that is due.
func advanceResume(dir string, now time.Time) (*resumePlan, error) {
	lock, err := datadir.Lock(dir)
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	p, err := readResumePlan(dir)
	if errors.Is(err, datadir.ErrDamaged) {
		err = datadir.MarkDamaged(dir, datadir.DamageReason(err))
	}
	if p == nil || err != nil {
		return nil, err
	}
	if datadir.Has(dir, datadir.Damaged) { // the node is no survivor after all
		if len(p.Members) > 0 {
			err = p.writeMembers(dir, p.Loss.GroupID)
		}
		return nil, errors.Join(err, datadir.Remove(dir, datadir.Unfinished, datadir.RaftBeforeRecover, datadir.Resuming))
	}
	id, _, err := replica.ReadIdentity(filepath.Join(dir, datadir.Raft))
	isOldGroup := id.GroupID == p.Loss.GroupID
	switch {
	case !p.HasBegun && (!isOldGroup || now.Sub(p.Time).Abs() > resumeBeginMax):
		return nil, datadir.Remove(dir, datadir.Resuming)
	case datadir.Has(dir, datadir.Unfinished), err != nil:
		return p, nil
	case isOldGroup:
		p.HasBegun = true
		return p, errors.Join(datadir.Remove(dir, datadir.RaftBeforeRecover), p.write(dir))
	}
	return nil, errors.Join(p.writeMembers(dir, id.GroupID), datadir.Remove(dir, datadir.RaftBeforeRecover))
}

// FinishResume completes the first startup of a new group, however that has begun.
func (l *Lifecycle) FinishResume(dropKeys DropKeysFunc) error {
	g := l.g
	p, err := readResumePlan(g.DataDir)
	if p == nil && err == nil {
		err = l.forgetForeignConfigs()
	}
	err = cmp.Or(err, l.recordConfigs(l.founders))
	if l.hasLostAllData {
		p = &resumePlan{HasBegun: true, Loss: dataLoss{Reason: "no member had data, so the group started empty at " +
			g.Clock.WallClock().UTC().Format(time.RFC3339)}}
	}
	if p == nil || !p.HasBegun || err != nil {
		return err
	}
	if p.DropsKeys {
		state, isOpen := g.evictionState()
		if !isOpen {
			return errStateClosed
		}
		which := state.droppable(append(p.EvictionEdits, g.ownEvictionEdits()))
		if err := dropKeys(which, func() bool { return false }); err != nil {
			return fmt.Errorf("drop the keys that may be out of date: %w", err)
		}
	}
	p.Loss.GroupID = g.replica.Cluster()
	text, _ := json.Marshal(p.Loss)
	if err := l.record(lossRecord, text); err != nil {
		return err
	}
	l.loss.Store(&p.Loss)
	if p.Loss.Reason != "" {
		if err := g.SetAlarm(health.DataLoss, g.replica.ID(), true); err != nil {
			return err
		}
	}
	if err := g.replica.Base(); err != nil { // makes all that durable
		return err
	}
	return datadir.Remove(g.DataDir, datadir.Resuming)
}

// ShardPredecessors returns the groups whose place in a cluster this one may take, since it has
// resumed from them.
func (l *Lifecycle) ShardPredecessors() []uint64 {
	if r, _ := l.records(); r.loss.WasShard {
		return r.loss.Predecessors
	}
	return nil
}
