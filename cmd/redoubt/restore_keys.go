package main

import (
	"bytes"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/redoubt-db/redoubt/backup"
	"github.com/redoubt-db/redoubt/cmd/redoubt/internal/keycopy"
	"github.com/redoubt-db/redoubt/cmd/redoubt/internal/scratch"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/client"
)

// This file has restore --to. It restores a backup into a temporary directory, exports the chosen
// keys from there, and passes them to keycopy.

// keyRestoreValuesMemory is the cache for the backup's values, which stay on disk.
const keyRestoreValuesMemory = 32 << 20

// keyRestore has the options of restore --to.
type keyRestore struct {
	to                 backup.Remote
	db                 *uint32 // nil stands for all
	intoDB             *uint32 // nil if keys stay in their databases
	prefix             string
	replaces, isDryRun bool
	listsExisting      bool

	evictedKeys int64 // by the group, while keys were copied
}

func (r *keyRestore) addFlags(flags *flag.FlagSet) {
	flags.Func("db", "with --to, copy only the keys of the database with this `number`", databaseFlag(&r.db))
	flags.Func("into-db", "with --db, copy its keys into the database with this `number`", databaseFlag(&r.intoDB))
	flags.StringVar(&r.prefix, "prefix", "", "with --to, copy only the keys that begin with this `text`, which is no pattern")
	flags.BoolVar(&r.replaces, "replace", false, "with --to, also overwrite the keys that exist")
	flags.BoolVar(&r.isDryRun, "dry-run", false, "with --to, count the keys and write nothing")
	flags.BoolVar(&r.listsExisting, "list-kept", false, "with --to, name each key that is not copied because it exists")
}

func databaseFlag(db **uint32) func(string) error {
	return func(text string) error {
		n, err := strconv.ParseUint(text, 10, 31)
		if err != nil {
			return errors.New("it must be a number")
		}
		*db = new(uint32(n))
		return nil
	}
}

func (r *keyRestore) includes(db uint32, key []byte) bool {
	return (r.db == nil || *r.db == db) && bytes.HasPrefix(key, []byte(r.prefix))
}

// restoreFunc restores one group's backup into a new directory.
type restoreFunc func(tool backup.Tool, dir string) (backup.Header, error)

// backupsAt returns the backups that --from names: a file, the files of backup --all, or one or
// all groups of a continuous backup.
func backupsAt(path string, from backup.Continuous, takesAllShards bool) (list []restoreFunc, err error) {
	var files []string
	entries, _ := os.ReadDir(path) // it need not be a folder
	for _, e := range entries {
		if isShard, _ := filepath.Match("shard-*.backup", e.Name()); isShard {
			files = append(files, filepath.Join(path, e.Name()))
		}
	}
	url, isContinuous := continuousURL(path)
	if !isContinuous {
		files = []string{path}
	}
	if len(files) > 0 && from != (backup.Continuous{}) {
		return nil, errNeedsContinuous
	}
	for _, file := range files {
		list = append(list, func(tool backup.Tool, dir string) (backup.Header, error) { return tool.Restore(file, dir, 0) })
	}
	if len(files) > 0 {
		return list, nil
	}
	from.URL = url
	groups := []uint64{from.Group}
	if takesAllShards {
		shards, err := shardsAt(from)
		if err != nil {
			return nil, err
		}
		groups = nil
		for _, s := range shards {
			groups = append(groups, s.GroupID)
		}
	}
	for _, group := range groups {
		from := from
		from.Group = group
		list = append(list, func(tool backup.Tool, dir string) (backup.Header, error) { return tool.RestoreContinuous(from, dir, 0) })
	}
	return list, nil
}

func restoreKeys(r *keyRestore, path string, from backup.Continuous, takesAllShards bool) error {
	backups, err := backupsAt(path, from, takesAllShards)
	if err == nil {
		err = r.run(backups)
	}
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	return nil
}

func (r *keyRestore) run(backups []restoreFunc) error {
	clockOffset, err := clockOffsetOf(r.to) // it fails before the long work if the address or the password is wrong
	if r.to.TLS == nil && (errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)) {
		return fmt.Errorf("%s has closed the connection; if it serves TLS, give --tls and --cacert", r.to.Address)
	}
	if err != nil {
		return err
	}
	folder, err := scratch.New("redoubt-restore-")
	if err != nil {
		return fmt.Errorf("%w; TMPDIR names the place for temporary files", err)
	}
	defer folder.Remove()
	tool := newBackupTool()
	tool.ValuesMemory = keyRestoreValuesMemory
	exit := tool.Fatal
	tool.Fatal = func(reason string) {
		folder.Remove()
		exit(reason + ", or name another disk in TMPDIR")
	}
	copier := &keycopy.Copier{
		Replaces: r.replaces, IsDryRun: r.isDryRun, IntoDB: r.intoDB,
		TakesIndexes: r.prefix == "" && r.includes(0, nil) && (r.intoDB == nil || *r.intoDB == 0),
		Now:          func() time.Time { return time.Now().Add(clockOffset) },
	}
	if r.listsExisting { // quoted as redis-cli reads it
		copier.OnExisting = func(db int, key []byte) { fmt.Printf("Kept in database %d: %s\n", db, conf.Quote(string(key))) }
	}
	for _, restore := range backups {
		dir := filepath.Join(folder.Path, "data")
		h, err := restore(tool, dir)
		if err != nil {
			return err
		}
		fmt.Printf("Copying from revision %d of group %016x, as of %s\n", h.Revision, h.Cluster,
			time.UnixMilli(h.LogTime).UTC().Format(time.RFC3339))
		printStaleMark(os.Stdout, h)
		if err := r.copyKeys(tool, dir, copier); err != nil {
			return fmt.Errorf("%w; %d keys are restored, and the same command finishes the job", err, copier.Counts().Restored)
		}
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
	}
	return r.report(copier.Counts())
}

// clockOffsetOf returns by how much a node's clock is ahead of this machine's.
func clockOffsetOf(node backup.Remote) (time.Duration, error) {
	c, err := client.Dial(node, dialTimeout)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	reply, err := c.Do(dialTimeout, "TIME")
	if err != nil || len(reply.List) != 2 {
		return 0, cmp.Or(err, client.ErrReply)
	}
	seconds, secondsErr := strconv.ParseInt(reply.List[0].Text, 10, 64)
	micros, microsErr := strconv.ParseInt(reply.List[1].Text, 10, 64)
	return time.Until(time.Unix(seconds, micros*1000)), cmp.Or(secondsErr, microsErr)
}

func (r *keyRestore) copyKeys(tool backup.Tool, dir string, copier *keycopy.Copier) error {
	pipes, err := dialShards(r.to)
	if err != nil {
		return err
	}
	defer pipes.Close()
	copier.Target = pipes
	evictedBefore, err := pipes.EvictedKeys()
	if err != nil {
		return err
	}
	file, w := io.Pipe()
	exported := make(chan error, 1)
	go func() {
		err := tool.Export(dir, r.includes, w)
		w.CloseWithError(err)
		exported <- err
	}()
	err = copier.Copy(readFunc(func(b []byte) (int, error) {
		counts := copier.Counts()
		tool.Progress(fmt.Sprintf("copying: %d keys restored, %d kept", counts.Restored, counts.Existing), 0, 0)
		if err := pipes.Flush(); err != nil { // the next chosen key may be minutes away
			return 0, err
		}
		return file.Read(b)
	}))
	file.Close() // ends an export that has not finished
	if err := cmp.Or(err, <-exported); err != nil {
		return err
	}
	evicted, err := pipes.EvictedKeys()
	r.evictedKeys += max(0, evicted-evictedBefore)
	return err
}

type readFunc func([]byte) (int, error)

func (f readFunc) Read(b []byte) (int, error) { return f(b) }

func (r *keyRestore) report(c keycopy.Counts) error {
	verb := "Restored"
	if r.isDryRun {
		verb = "Nothing was written. It would restore"
	}
	fmt.Printf("%s %d keys; kept %d that exist; %d had expired\n", verb, c.Restored, c.Existing, c.Expired)
	if c.Existing > 0 && !r.listsExisting {
		fmt.Println("To name the kept keys, add --list-kept; to get their old values, add --db N --into-db SPARE")
	}
	if r.evictedKeys > 0 && !r.isDryRun {
		fmt.Printf("The cache has evicted %d keys meanwhile, which may be restored ones or newer ones\n", r.evictedKeys)
	}
	if c.Indexes > 0 {
		fmt.Printf("Search indexes that were missing: %d\n", c.Indexes)
	}
	for _, problem := range c.Problems {
		fmt.Println("Not copied:", problem)
	}
	if c.Failed > 0 {
		return fmt.Errorf("%d keys or indexes could not be copied", c.Failed)
	}
	return nil
}
