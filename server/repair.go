package server

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/conf/tlsconf"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/server/internal/diskspace"
	"github.com/redoubt-db/redoubt/sm"
)

// repairSpaceFactor is the disk space that joining needs, in sizes of the state: one for the
// snapshot's file, and one for the store that is loaded from it.
const repairSpaceFactor = 2

// Repair sets the files of a member aside, so that the next Open copies the data from the other
// members. The member must not be running. Repair changes nothing unless the group commits an
// entry without it. Of the options it uses Conf, Log and Host.
func Repair(o Options) error {
	dir := o.Conf.String("dir")
	if !datadir.HasData(dir) && !datadir.IsMember(dir) {
		return fmt.Errorf("%s is not the data directory of a member; name that with --dir", dir)
	}
	lock, err := datadir.Lock(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := datadir.Check(dir); err != nil && !errors.Is(err, datadir.ErrDamaged) {
		return err
	}
	if err := datadir.FinishSetAside(dir); err != nil || datadir.IsSetAside(dir) {
		return err
	}
	if err := checkLastPanic(dir); err != nil { // it must not count against the new files
		return err
	}
	reason := "an operator ran redoubt repair"
	if err := datadir.CheckDamage(dir); err != nil {
		reason = datadir.DamageReason(err)
	}
	certificates, err := tlsconf.OpenForTool(o.Conf.View())
	if err != nil {
		return err
	}
	group := members.New(members.Options{
		Conf: o.Conf, Log: o.Log, TLS: certificates, Clock: members.NewClock(o.Wall), DataDir: dir, NewestSemantics: sm.NewestSemantics,
		Network: o.Host.Network,
	})
	return group.Repair(reason, true)
}

// repairIfDamaged takes the error with which Open has failed, and returns the one to report. With
// auto-repair it first sets damaged files aside. The node then needs a new process, since the parts
// of this one have seen the damaged state.
func (srv *Server) repairIfDamaged(dir string, openErr error) error {
	if !errors.Is(openErr, datadir.ErrDamaged) || !srv.conf.Bool("auto-repair") {
		return openErr
	}
	switch err := srv.awaitRepair(dir, datadir.DamageReason(openErr)); {
	case errors.Is(err, members.ErrNoOtherMember):
		return openErr
	case err != nil:
		return fmt.Errorf("%w; the automatic repair has failed: %w", openErr, err)
	}
	const done = "the damaged files are set aside, and the next startup copies the data from the group"
	if srv.onRestart != nil {
		srv.onRestart(done)
	}
	return errors.New(done)
}

// repairFullDisk is for a member whose history leaves no space for a snapshot. Only an entry of the
// log could compact that history, and the member gets none before the snapshot.
func repairFullDisk(srv *Server) {
	const reason = "the history of slow readers has left no disk space for a snapshot"
	if srv.conf.Bool("auto-repair") && srv.onRestart != nil && srv.group.Lifecycle.MayRepairNow() {
		srv.exitDamaged(reason)
	} else {
		srv.log.Warn("This member cannot catch up: enlarge its disk, or stop it and run redoubt repair", "reason", reason)
	}
}

// awaitRepair answers probes while it waits, so that a supervisor does not kill the process.
func (srv *Server) awaitRepair(dir, reason string) error {
	lock, err := datadir.Lock(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	probes, err := startProbes(srv)
	if err != nil {
		return err
	}
	defer probes.stop()
	defer srv.closeEarlyPort()
	return srv.group.Repair(reason, false)
}

// resumeRepair prepares a directory for joining, if a repair has begun in it. It deletes the
// damaged copy if the new one would not fit next to it.
func resumeRepair(dir string, set *conf.Set, log *slog.Logger) error {
	if err := datadir.FinishSetAside(dir); err != nil || !datadir.IsSetAside(dir) {
		return err
	}
	path, bytes := datadir.DamagedState(dir)
	free, err := diskspace.Free(path)
	if err != nil || free >= repairSpaceFactor*bytes+set.Bytes("free-space-reserve") {
		return nil
	}
	log.Warn("Deleting the damaged files, since the disk has no space for both them and the group's data", "bytes", bytes, "free", free)
	return datadir.DeleteDamagedCopy(dir)
}
