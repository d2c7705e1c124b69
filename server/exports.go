package server

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/server/internal/diskspace"
)

// SYNC sends a client all data as an RDB file. The obvious ways are to write the data to the socket directly, or to generate it twice, first for its
// length. In both, a slow client would hold the revision for as long as it reads, and with it all versions that are superseded meanwhile. So the
// server first writes the data to an unnamed file under dir, as fast as the disk allows. Then it knows the length, and sends the file. A slow client
// now holds nothing but disk space. Redis does the same for replicas without diskless replication.

// Limits of exports.
const (
	exportsMax     = 4               // exports at a time
	exportTries    = 3               // attempts to write the file, if compaction passes its revision each time
	exportPing     = 5 * time.Second // between the newlines that tell the client to wait while the file is written
	exportIdleMax  = time.Minute     // for the client to take a piece; the default of Redis' repl-timeout
	exportPiece    = 256 << 10       // bytes read from the file and sent at a time
	exportUnsent   = 64 << 10        // the next piece is read when at most this many bytes of the last one are unsent
	exportSync     = 4 << 20         // bytes between two flushes to the disk; small ones do not delay the flushes of the log for long
	exportSpare    = 2 * exportSync  // bytes that must be free on the disk beyond free-space-reserve
	exportPrefix   = "export-"       // of the temporary file's name
	exportHoldsMax = 2               // while an export is written, history may hold this many times its usual number of changes
)

// Errors of exports.
var (
	errTooManyExports = fmt.Errorf("%d copies are being made or sent already", exportsMax)
	errExportSpace    = errors.New("free disk space is at free-space-reserve: there is no room to make the copy in")
	errExportGone     = errors.New("the client has gone")
	errNoExportQuorum = errors.New("there is no quorum")
)

// exports lists the exports under way.
type exports struct {
	mu    sync.Mutex
	list  map[*export]struct{}
	ended bool           // no export may begin any more
	done  sync.WaitGroup // goroutines of exports for clients

	moves atomic.Int32 // MIGRATE commands under way
}

// export is a copy of all data, for a client or for writeDump. An export for a client has a goroutine, which writes the file and hands it to the session's
// loop piece by piece.
type export struct {
	s      *session // nil for writeDump
	stale  bool     // the client is READONLY, so the data need not be the newest
	noKeys bool
	head   string        // sent in front of the file's length
	rev    uint64        // the revision being written; 0 before and after that. Guarded by exports.mu
	stop   chan struct{} // closed by end
	once   sync.Once

	taken   chan struct{} // gets a value when the client has taken nearly all of the last piece
	waiting bool          // the goroutine waits for taken. Only the session's loop uses this field
}

// end makes the export stop soon. Any goroutine may call it, more than once.
func (x *export) end() { x.once.Do(func() { close(x.stop) }) }

// add starts an export for a client, on a new goroutine.
func (l *exports) add(x *export) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.enter(x); err != nil {
		return err
	}
	l.done.Go(x.run)
	return nil
}

// enter lists an export. The caller holds l.mu, and must call remove when the export has ended.
func (l *exports) enter(x *export) error {
	switch {
	case l.ended:
		return errEnding
	case len(l.list) == exportsMax:
		return errTooManyExports
	case l.list == nil:
		l.list = map[*export]struct{}{}
	}
	l.list[x] = struct{}{}
	return nil
}

func (l *exports) remove(x *export) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.list, x)
}

// hold notes the revision that an export is writing, or 0 once the file is written.
func (l *exports) hold(x *export, rev uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	x.rev = rev
}

// held returns the earliest revision that an export is writing, or 0 if there is none.
func (l *exports) held() (rev uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for x := range l.list {
		if x.rev != 0 && (rev == 0 || x.rev < rev) {
			rev = x.rev
		}
	}
	return rev
}

// end makes all exports stop soon, and lets no new ones begin. wait returns when those for clients have ended.
func (l *exports) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	for x := range l.list {
		x.end()
	}
}

func (l *exports) wait() { l.done.Wait() }

// run writes the file and sends it to the client, on the export's own goroutine.
func (x *export) run() {
	srv := x.s.srv
	defer srv.exports.remove(x)
	file, err := x.make()
	if err != nil {
		srv.log.Warn("no copy was made for SYNC", "client", x.s.info.id, "err", err)
		x.s.loop.post(func() { x.s.exportFailed(err) })
		return
	}
	defer file.Close()
	if err := x.send(file); err != nil {
		srv.log.Warn("a copy was not sent to its end", "client", x.s.info.id, "err", err)
	}
	x.s.loop.post(x.s.exportDone)
}

// make writes the file. Meanwhile it sends the client newlines, so that the client does not take the server for dead.
func (x *export) make() (*os.File, error) {
	defer repeat(exportPing, func() {
		x.s.loop.post(func() { x.s.exportBytes([]byte("\n")) })
	})()
	srv := x.s.srv
	srv.pool.heavy(true)
	defer srv.pool.heavy(false)
	if err := x.awaitReadIndex(); err != nil {
		return nil, err
	}
	defer srv.exports.hold(x, 0)
	return tryExport(x.tryMake)
}

// tryExport calls try until it succeeds or fails for good. It tries again, up to exportTries times, if compaction passed the revision. It also tries again, with
// fields set, if the data needs the newer format that can hold deadlines of hash fields.
func tryExport(try func(fields bool) (*os.File, error)) (*os.File, error) {
	fields := false
	for tries := 1; ; tries++ {
		file, err := try(fields)
		switch {
		case errors.Is(err, keyspace.ErrFieldDeadlines) && !fields:
			fields, tries = true, tries-1
		case err == nil || tries == exportTries || !errors.Is(err, mvcc.ErrCompacted):
			return file, err
		}
	}
}

// repeat calls do once every period, on a goroutine of its own, until end is called. end returns when no call of do can follow: make needs this, since the client
// would take a late newline for a byte of the file.
func repeat(period time.Duration, do func()) (end func()) {
	stop := make(chan struct{})
	var ended sync.WaitGroup
	ended.Go(func() {
		tick := time.NewTicker(period)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				do()
			case <-stop:
				return
			}
		}
	})
	return func() {
		close(stop)
		ended.Wait()
	}
}

// awaitReadIndex returns when this node has applied everything that was committed before the call. For a READONLY client it returns at once.
func (x *export) awaitReadIndex() error {
	if x.stale {
		return nil
	}
	done := make(chan error, 1)
	x.s.srv.replica.ReadIndex(func(err error) { done <- err })
	select {
	case err := <-done:
		if err != nil {
			return errNoExportQuorum
		}
		return nil
	case <-x.stop:
		return errExportGone
	}
}

func (x *export) tryMake(fields bool) (_ *os.File, err error) {
	srv := x.s.srv
	file, err := os.CreateTemp(srv.conf.String("dir"), exportPrefix)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			file.Close()
		}
	}()
	if err := os.Remove(file.Name()); err != nil {
		return nil, err
	}
	began := time.Now()
	to := &exportFile{srv: srv, File: file}
	if err := x.write(srv, to, keyspace.ExportOptions{Fields: fields, NoKeys: x.noKeys}); err != nil {
		return nil, err
	}
	srv.log.Info("A copy for SYNC is made", "client", x.s.info.id, "bytes", to.bytes, "took", time.Since(began))
	return file, nil
}

// write writes all data as of one revision to a file.
func (x *export) write(srv *Server, to *exportFile, o keyspace.ExportOptions) error {
	now, used := time.Now().Unix(), srv.memoryUsed().Total
	o.Aux = func(rev uint64) []string {
		return []string{"redis-ver", redisVersion, "redis-bits", "64", "ctime", strconv.FormatInt(now, 10), "used-mem", strconv.FormatInt(used, 10),
			"aof-base", "0", "redoubt-ver", srv.version, "redoubt-revision", strconv.FormatUint(rev, 10)}
	}
	if err := srv.machine.Export(to, o, func(rev uint64) { srv.exports.hold(x, rev) }, x.stop); err != nil {
		return err
	}
	srv.settleLog()
	return nil
}

// exportFile is a file that does not hinder the log. It flushes often, and its writes fail before the disk space that the log needs is used up.
type exportFile struct {
	*os.File
	srv   *Server
	bytes int64
	dirty int // bytes written since the last flush
}

func (f *exportFile) Write(b []byte) (int, error) {
	n, err := f.File.Write(b)
	f.bytes += int64(n)
	if f.dirty += n; err != nil || f.dirty < exportSync {
		return n, err
	}
	f.dirty = 0
	free, err := diskspace.Free(f.srv.conf.String("dir"))
	if err == nil && free < f.srv.conf.Bytes("free-space-reserve")+exportSpare {
		err = errExportSpace
	}
	return n, errors.Join(err, f.File.Sync())
}

// send hands the file to the session's loop piece by piece, at the pace of the client.
func (x *export) send(file *os.File) error {
	size, err := file.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return err
	}
	piece := make([]byte, exportPiece)
	head := append(piece[:0], fmt.Sprintf("%s$%d\r\n", x.head, size)...)
	for next := head; ; {
		x.s.loop.post(func() {
			x.waiting = true
			x.s.exportBytes(next)
		})
		if err := x.awaitTaken(); err != nil {
			return err
		}
		n, err := file.Read(piece)
		if n == 0 {
			if errors.Is(err, io.EOF) {
				err = nil
			}
			return err
		}
		next = piece[:n]
	}
}

// awaitTaken returns when the client has taken nearly all of the last piece. It fails after exportIdleMax.
func (x *export) awaitTaken() error {
	idle := time.NewTimer(exportIdleMax)
	defer idle.Stop()
	select {
	case <-x.taken:
		return nil
	case <-x.stop:
		return errExportGone
	case <-idle.C:
		return fmt.Errorf("the client took nothing for %v", exportIdleMax)
	}
}

// writeDump writes all data as of one revision to dbfilename in the data directory. The old file stays until the new one is complete and on disk.
func (srv *Server) writeDump() error {
	x := &export{stop: make(chan struct{})}
	srv.exports.mu.Lock()
	err := srv.exports.enter(x)
	srv.exports.mu.Unlock()
	if err != nil {
		return err
	}
	defer srv.exports.remove(x)
	srv.pool.heavy(true)
	defer srv.pool.heavy(false)
	began, dir := time.Now(), srv.conf.String("dir")
	var bytes int64
	file, err := tryExport(func(fields bool) (*os.File, error) {
		file, err := os.CreateTemp(dir, exportPrefix)
		if err != nil {
			return nil, err
		}
		to := &exportFile{srv: srv, File: file}
		if err := x.write(srv, to, keyspace.ExportOptions{Fields: fields}); err != nil {
			return nil, errors.Join(err, file.Close(), os.Remove(file.Name()))
		}
		bytes = to.bytes
		return file, nil
	})
	if err != nil {
		return err
	}
	path := filepath.Join(dir, srv.conf.String("dbfilename"))
	err = errors.Join(file.Sync(), file.Close())
	if err == nil {
		err = os.Rename(file.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(file.Name()))
	}
	srv.log.Info("All data are saved", "file", path, "bytes", bytes, "took", time.Since(began))
	return datadir.Sync(dir)
}
