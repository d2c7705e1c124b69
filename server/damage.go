package server

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/fromredis"
	"github.com/redoubt-db/redoubt/fromredis/redisfiles"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp/words"
	"github.com/redoubt-db/redoubt/server/internal/diskspace"
	"github.com/redoubt-db/redoubt/sm"
)

// This file decides what counts as damage. Open reports it as datadir.ErrDamaged. A running node
// calls exitDamaged, after which the next Open does.

// exitDamaged records the damage, so that the next startup refuses this directory, and exits the
// process, so that clients go to other members. Any goroutine may call it, with any lock held.
func (srv *Server) exitDamaged(reason string) {
	srv.damageOnce.Do(func() {
		dir := srv.conf.String("dir")
		if err := datadir.MarkDamaged(dir, reason); err != nil {
			srv.log.Error("could not record that the data is damaged, so the next startup will not know it", "err", err)
		} else if srv.onRestart != nil && srv.conf.Bool("auto-repair") && datadir.IsMember(dir) {
			srv.onRestart(reason)
		}
		srv.onFatal(withImportAdvice(srv.conf, datadir.DamageError(dir, reason)).Error())
	})
}

// onStoreDamage is also called while the store is being opened. The error that opening would return
// has less detail.
func (srv *Server) onStoreDamage(path string, err error) {
	what, _, _ := strings.Cut(err.Error(), "\n")
	srv.exitDamaged("bytes of " + path + " are not those that were written: " + what)
}

func (srv *Server) onReplicaFatal(reason string) {
	if replica.ReportsDamage(reason) {
		srv.exitDamaged(reason)
		return
	}
	srv.onFatal(reason)
}

// checkLastPanic marks the directory as damaged if that is why the last process has panicked.
func checkLastPanic(dir string) error {
	path := filepath.Join(dir, datadir.PanicLog)
	output, _ := os.ReadFile(path) // it may not exist
	if len(output) == 0 {
		return nil
	}
	if mvcc.CrashedOnDamage(string(output)) {
		if err := datadir.MarkDamaged(dir, "bytes of a blob file are not those that were written"); err != nil {
			return err
		}
	}
	return os.Truncate(path, 0)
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
		replica.ErrInUse, replica.ErrNewer, replica.ErrRemoved, replica.ErrAddress, unix.EMFILE,
	} {
		if errors.Is(err, other) {
			return errors.New(text)
		}
	}
	switch {
	case errors.Is(err, unix.EADDRINUSE):
		return fmt.Errorf("%s; that is the Raft port, by default the client port plus 10000: change port or raft-port", text)
	case errors.Is(err, sm.ErrNewer):
		return fmt.Errorf("%s; start that version on %s again", text, dir)
	case errors.Is(err, unix.EACCES), errors.Is(err, unix.EPERM), errors.Is(err, unix.EROFS):
		return fmt.Errorf("%s; check owner and permissions of all that is in %s", text, dir)
	case errors.Is(err, unix.ENOSPC):
		return fmt.Errorf("%s; the disk is full: free %d MB and start again, nothing acknowledged is lost",
			text, diskspace.StartupBytes>>20)
	case errors.Is(err, unix.EDQUOT):
		return fmt.Errorf("%s; raise the quota by %d MB and start again, nothing acknowledged is lost", text, diskspace.StartupBytes>>20)
	case errors.As(err, &network):
		return errors.New(text)
	case replica.ReportsDamage(text) && !datadir.IsMember(dir):
		return fmt.Errorf("%w, or give up the writes after the damage with redoubt recover --truncate-log", datadir.DamageError(dir, text))
	case mvcc.ReportsLostValue(text) && !datadir.IsMember(dir):
		return fmt.Errorf("%w, or drop the keys of the lost values with redoubt recover --truncate-log", datadir.DamageError(dir, text))
	case errors.Is(err, replica.ErrDamaged), errors.Is(err, sm.ErrDamaged):
		return datadir.DamageError(dir, text)
	case reportsDamage(err):
		return datadir.DamageError(dir, fmt.Sprintf("%v: %s", datadir.ErrDamaged, text))
	}
	return fmt.Errorf("%s; %s could not be opened, but this error does not show that its data are damaged: keep the directory, "+
		"and remove the cause", text, dir)
}

// withImportAdvice points to Redis' files if an error reports damage.
func withImportAdvice(set *conf.Set, err error) error {
	if !errors.Is(err, datadir.ErrDamaged) {
		return err
	}
	return fmt.Errorf("%w%s", err, redisfiles.DamageAdvice(set))
}

// reportsDamage reports whether an error says that a file is missing or wrong. It goes by the text
// too, except for paths, because Pebble has no sentinels for all such errors.
func reportsDamage(err error) bool {
	text := regexp.MustCompile(`\S*/\S*`).ReplaceAllString(err.Error(), "")
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.EIO) ||
		regexp.MustCompile(`(?i)damaged|corrupt|checksum|malformed|size mismatch|does not exist|not pristine`).MatchString(text)
}
