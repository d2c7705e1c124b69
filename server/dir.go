package server

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/redoubt-db/redoubt/sm"
	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/fromredis"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp/words"
	"github.com/redoubt-db/redoubt/server/internal/diskspace"
)

// openDir creates and locks the data directory, and checks that this version may open it. Each
// error says what to do.
func (srv *Server) openDir(dir string) error {
	if err := srv.checkEtcdData(dir); err != nil {
		return err
	}
	lock, err := datadir.Lock(dir)
	if err != nil {
		return err
	}
	err = diskspace.ReleaseBallast(dir, srv.log)
	if err == nil {
		err = datadir.Check(dir)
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

// damageHandler returns the function that the store calls when it finds damaged data. The function
// records the damage, so that the next startup refuses this directory, and exits the process, so
// that clients go to other members. It does so even while the store is being opened, since the
// error that opening returns has less detail.
func (srv *Server) damageHandler(dir string) func(path string, err error) {
	var first sync.Once
	return func(path string, err error) {
		first.Do(func() {
			what, _, _ := strings.Cut(err.Error(), "\n")
			reason := "bytes of " + path + " are not those that were written: " + what
			if err := datadir.MarkDamaged(dir, reason); err != nil {
				srv.log.Error("could not record that the data is damaged, so the next startup will not know it", "err", err)
			}
			srv.onFatal(reason + "; " + datadir.DamageAdvice(dir))
		})
	}
}

// withOpenAdvice returns an error of opening the data directory with advice for the operator, on
// one line.
func withOpenAdvice(dir string, err error) error {
	var data *fromredis.ImportError
	if errors.As(err, &data) {
		return data
	}
	text := words.OneLine(err.Error())
	var network *net.OpError
	for _, other := range []error{
		replica.ErrInUse, replica.ErrNewer, replica.ErrRemoved, replica.ErrAddress, unix.EMFILE, unix.EADDRINUSE,
	} {
		if errors.Is(err, other) {
			return errors.New(text)
		}
	}
	switch {
	case errors.Is(err, sm.ErrNewer):
		return fmt.Errorf("%s; start that version on %s again", text, dir)
	case errors.Is(err, unix.EACCES), errors.Is(err, unix.EPERM), errors.Is(err, unix.EROFS):
		return fmt.Errorf("%s; check owner and permissions of all that is in %s", text, dir)
	case errors.Is(err, unix.ENOSPC):
		return fmt.Errorf("%s; the disk is full: free %d MB and start again, nothing acknowledged is lost",
			text, diskspace.StartupBytes>>20)
	case errors.As(err, &network), strings.Contains(text, "restore"):
		return errors.New(text)
	}
	if !reportsDamage(err) {
		return fmt.Errorf("%s; %s could not be opened, but this error does not show that its data are damaged: keep the directory, "+
			"and remove the cause", text, dir)
	}
	return fmt.Errorf("%s; the data directory %s is damaged: check the disk, and restore the directory from a backup", text, dir)
}

// reportsDamage reports whether an error says that a file is missing or wrong. It goes by the text
// too, because Pebble has no sentinels for all such errors.
func reportsDamage(err error) bool {
	return errors.Is(err, replica.ErrDamaged) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.EIO) ||
		regexp.MustCompile(`(?i)damaged|corrupt|checksum|malformed|size mismatch|does not exist`).MatchString(err.Error())
}
