package server

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/redoubt-db/redoubt/fromredis/redisfiles"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp/words"
	"github.com/redoubt-db/redoubt/server/internal/diskspace"
	"github.com/redoubt-db/redoubt/sm"
)

// openDir creates and locks the data directory, and checks that this version may open it. Each
// error says what to do.
func (srv *Server) openDir(dir string) error {
	if err := srv.checkEtcdData(dir); err != nil {
		return err
	}
	if err := (lifecycleSteps{srv}).recoverForResume(dir); err != nil {
		return err
	}
	lock, err := datadir.Lock(dir)
	if err != nil {
		return err
	}
	removeLeftovers(dir, srv.conf.String("dbfilename"))
	redisfiles.RemoveLeftovers(dir, srv.conf.String("appenddirname"))
	srv.smallDisk = diskspace.FitSmallDisk(srv.conf)
	err = srv.diskSpace.ReleaseBallast()
	if err == nil {
		err = datadir.FinishDiscard(dir)
	}
	if err == nil {
		err = resumeRepair(dir, srv.conf, srv.log)
	}
	if err == nil {
		err = datadir.Check(dir)
	}
	if err == nil {
		srv.redisFiles.keeper, err = redisfiles.Open(srv.conf, srv.log)
	}
	if err == nil {
		err = checkLastPanic(dir)
	}
	if err == nil {
		err = datadir.CheckDamage(dir)
	}
	if err == nil {
		var undone bool
		if undone, err = datadir.UndoImport(dir); undone {
			srv.log.Warn("The import of a redis-server's data was interrupted, and starts again")
		}
	}
	if err == nil {
		err = datadir.Sync(dir)
	}
	if err != nil {
		lock.Close()
		return err
	}
	if err := datadir.RestrictPermissions(dir); err != nil {
		srv.log.Warn("Other users of this machine may be able to read the data: permissions could not be restricted",
			"err", words.OneLine(err.Error()))
	}
	srv.dirLock = lock
	return nil
}

// removeLeftovers deletes the incomplete copies of the data with which the last process may have
// filled the disk. Later steps of startup report what is wrong with the directory.
func removeLeftovers(dir, dumpName string) {
	if !datadir.HasData(dir) || datadir.CheckFormat(dir) != nil {
		return
	}
	if free, err := diskspace.Free(dir); err == nil && free < diskspace.StartupBytes {
		_ = sm.RemoveUnusedStores(filepath.Join(dir, datadir.Data))
		replica.RemovePartialSnapshots(filepath.Join(dir, datadir.Raft))
	}
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if isPartial, _ := filepath.Match(exportPattern, e.Name()); isPartial && e.Name() != dumpName {
			_ = os.Remove(filepath.Join(dir, e.Name()))
		}
	}
}

// checkEtcdData refuses a first start in etcd's data directory, whose clients would find an empty
// store. It runs before anything there is changed. It only warns if the node has data of its own,
// or if etcd's directory is a subdirectory: that etcd may be the source of a migration.
func (srv *Server) checkEtcdData(dir string) error {
	const advice = "move its data with redoubt import"
	found := datadir.FindEtcd(dir)
	if slices.Contains(found, dir) && !datadir.HasData(dir) {
		return fmt.Errorf("data directory %s holds the data of an etcd, which this server cannot read; name another directory with "+
			"--dir, and %s",
			dir, advice)
	}
	if len(found) > 0 && srv.conf.Int("etcd-port") != 0 {
		srv.log.Warn("The data directory contains data of an etcd, which are not served: "+advice, "path", found[0])
	}
	return nil
}

// checkDir exits the process if its data directory has been removed or moved. The open files could
// still be written to for a while, but a restart would not find them, so acknowledged writes would
// be lost.
func (srv *Server) checkDir() {
	dir := srv.conf.String("dir")
	if !datadir.StillLocked(dir, srv.dirLock) {
		srv.onFatal("the data directory " + dir + " no longer exists, so writes cannot be made durable")
	}
}
