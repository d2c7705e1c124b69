package server

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/members/alarm"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/server/internal/diskspace"
	"github.com/redoubt-db/redoubt/sm"
)

// While NOSPACE is raised, disk space is freed again and again. The pause after a run is reclaimPause, or reclaimShare times the duration of the run
// if that is longer: each run may write the whole store.
const (
	reclaimPause = 3 * time.Second
	reclaimShare = 4
)

// faults returns the alarms that this node raises on its own, without an entry in the log.
func (srv *Server) faults() (list []alarm.Alarm) {
	switch {
	case srv.writer.Guard.NoSpace.Load():
		list = append(list, alarm.Alarm{Name: members.FullDisk, Reason: "free disk space is below free-space-reserve: this member refuses growing writes, and ends when nothing is left; delete and compact, or make room"})
	case srv.disk.Low():
		list = append(list, alarm.Alarm{Name: members.LowDisk, Reason: fmt.Sprintf("free disk space is below %d times free-space-reserve: growing writes will soon be refused; make room", diskspace.LowFactor)})
	}
	if !srv.loading.Load() {
		if why := srv.shards.Trouble(); why != "" {
			list = append(list, alarm.Alarm{Name: members.Slots, Reason: why})
		}
	}
	if srv.writer.Guard.NoMemory.Load() {
		list = append(list, alarm.Alarm{Name: members.NoMemory, Reason: "the data need more memory than maxmemory: this member refuses growing writes; delete, or raise maxmemory"})
	}
	return list
}

// diskFull refuses growing writes on this node while its disk is full. It also has the log compacted, to make room.
func (srv *Server) diskFull(full bool) {
	srv.writer.Guard.NoSpace.Store(full)
	srv.group.Look() // so that the other members learn of it at once
	if full && srv.freeing.CompareAndSwap(false, true) {
		go func() { // ends with the snapshot, or when the replica is closed
			defer srv.freeing.Store(false)
			if err := srv.replica.Snapshot(); err != nil {
				srv.log.Warn("the log was not compacted to make room", "err", err)
			}
		}()
	}
}

// alarmed refuses or allows writes on this node according to the alarms in the log. The goroutine that applies calls it.
func (srv *Server) alarmed(list []sm.Alarm) {
	srv.writer.Guard.OverFull.Store(slices.ContainsFunc(list, func(a sm.Alarm) bool { return a.Name == members.NoSpace }))
	srv.writer.Guard.Foreign.Store(slices.ContainsFunc(list, func(a sm.Alarm) bool { return a.Name == members.Foreign }))
}

// checkQuota raises this node's NOSPACE when its data outgrow quota-bytes, and disarms it when compaction has freed enough. It is called every
// second, so a lost proposal is soon repeated.
func (c *chores) checkQuota() {
	srv := c.srv
	quota := srv.conf.Bytes("quota-bytes")
	over := quota > 0 && srv.diskUsed() > uint64(quota)
	raised := slices.Contains(srv.machine.Alarms(), sm.Alarm{Name: members.NoSpace, Node: srv.replica.ID()})
	if over == raised {
		if over {
			c.reclaim()
		}
		return
	}
	srv.group.SetAlarmSoon(members.NoSpace, srv.replica.ID(), over)
}

// freed says how far deletion and compaction have come. While it stays the same, there is no more disk space to free.
type freed struct {
	revision, compacted uint64
	garbage             int
}

// reclaim begins to free the disk space of data that were deleted and compacted since the last run. The store itself would free it only after many
// more writes, and NOSPACE refuses those.
func (c *chores) reclaim() {
	now := c.srv.freed()
	if now == c.freed || c.srv.mono() < c.reclaimFrom.Load() || c.giving.Swap(true) {
		return
	}
	c.freed = now
	c.done.Go(func() {
		defer c.giving.Store(false)
		began := c.srv.mono()
		if err := c.freeDisk(); err != nil {
			c.srv.log.Debug("the disk of what was deleted was not freed", "err", err) // expected while a snapshot is loaded, and when the server ends
		}
		ended := c.srv.mono()
		c.reclaimFrom.Store(ended + max(int64(reclaimPause), reclaimShare*(ended-began)))
	})
}

// freeDisk merges all files of the store if the disk has room for a second copy of the data: no old file is removed before all are merged. Without
// that room it only flushes, and leaves it to Pebble which files to merge.
func (c *chores) freeDisk() error {
	room, err := diskspace.Free(c.srv.conf.String("dir"))
	if err == nil && room-c.srv.conf.Bytes("free-space-reserve") > int64(c.srv.diskUsed()) {
		return c.srv.machine.Reclaim(c.srv.group.Life())
	}
	return c.srv.machine.GiveBack(c.ended)
}

func (srv *Server) freed() (f freed) {
	defer srv.machine.RUnlock()
	if srv.machine.RLock() {
		store := srv.machine.Space().Store
		f = freed{store.Revision(), store.Compacted(), store.Garbage()}
	}
	return f
}

func (srv *Server) diskUsed() uint64 {
	defer srv.machine.RUnlock()
	if !srv.machine.RLock() {
		return 0
	}
	return uint64(srv.machine.Space().Store.DiskUsed())
}

// raftAlarm is RAFT ALARM LIST | DISARM [name [node]].
func (srv *Server) raftAlarm(s *clients.Session, args [][]byte) resp.Value {
	switch {
	case argv.Is(args[2], "LIST") && len(args) == 3:
		var list []resp.Value
		for _, a := range srv.group.Alarms() {
			list = append(list, resp.Map(resp.BulkString("alarm"), resp.BulkString(a.Name), resp.BulkString("node"), resp.BulkString(members.FormatID(a.Node)),
				resp.BulkString("member"), resp.BulkString(a.Member), resp.BulkString("reason"), resp.BulkString(a.Reason)))
		}
		return resp.Array(list...)
	case argv.Is(args[2], "DISARM"):
		return srv.disarm(s, args[3:])
	}
	return resp.Error("ERR syntax error")
}

// disarm replies with the number of alarms that it disarmed.
func (srv *Server) disarm(s *clients.Session, which [][]byte) resp.Value {
	name, node := "", uint64(0)
	if len(which) > 0 {
		name = strings.ToUpper(string(which[0]))
		if name != members.NoSpace && name != members.Corrupt && name != members.Foreign {
			return resp.Error("ERR the alarms are " + members.NoSpace + ", " + members.Corrupt + " and " + members.Foreign + "; others end with their reason")
		}
	}
	if len(which) > 1 {
		var ok bool
		if node, ok = srv.group.Lookup(string(which[1])); !ok {
			return errNoMember
		}
	}
	return s.Later(func() resp.Value {
		disarmed := int64(0)
		for _, a := range srv.machine.Alarms() {
			if name != "" && a.Name != name || node != 0 && a.Node != node {
				continue
			}
			if err := srv.group.SetAlarm(a.Name, a.Node, false); err != nil {
				return commit.Fault(err)
			}
			disarmed++
		}
		return resp.Int(disarmed)
	})
}
