package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"slices"
	"strconv"
	"strings"

	"filippo.io/age"

	"github.com/redoubt-db/redoubt/internal/objectstore"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/sm"
)

// A day has 17,000 increments, and most are small. Downloading them one by one would take a round
// trip each.
const (
	prefetchObjects  = 16
	prefetchBytesMax = 1 << 20 // larger objects are streamed
)

// Reader reads the backups in a store. It never changes them.
type Reader struct {
	Store      objectstore.Store
	OnProgress func(step string, done, total int64) // done and total are bytes

	identities []age.Identity // private keys
}

// Summary describes the backup of one group.
type Summary struct {
	GroupID     uint64
	ShardID     uint64 // 0 for a standalone group, or if the newest object is damaged
	IsEncrypted bool   // the newest object is
	Slots       string // that the shard owns at the end
	Ranges      []RestorableRange
	Gaps        []Gap
	Deletions   []Deletion // oldest first; only Summarize sets them
	Histories   []History  // empty unless copies of the group have uploaded too
}

// NewReader returns a Reader for the store at an address, as in objectstore.Open. It outlasts short
// outages of the store. identityFile has the private keys of an encrypted backup, and may be empty.
func NewReader(url, credentialsFile, identityFile string, onProgress func(step string, done, total int64)) (Reader, error) {
	store, err := objectstore.Open(url, credentialsFile)
	if err != nil {
		return Reader{}, fmt.Errorf("the address of the backup: %w", err)
	}
	r := Reader{Store: objectstore.WithRetries(store), OnProgress: onProgress}
	if identityFile != "" {
		r.identities, err = loadIdentities(identityFile)
	}
	return r, err
}

// Groups returns the ids of the groups that have a folder.
func (r Reader) Groups(ctx context.Context) (ids []uint64, err error) {
	entries, err := r.Store.List(ctx, "", "")
	for _, e := range entries {
		id, _ := strconv.ParseUint(strings.TrimSuffix(e.Name, "/"), 16, 64)
		if (groupStore{groupID: id}).path("") == e.Name {
			ids = append(ids, id)
		}
	}
	if err == nil && len(ids) == 0 {
		err = errors.New("there is no continuous backup at this location, which is a directory or a bucket")
	}
	return ids, err
}

// Summarize says what can be restored, according to the names of the objects, and lists the
// mass deletions.
func (r Reader) Summarize(ctx context.Context, group uint64) (Summary, error) {
	g := groupStore{r.Store, group}
	objects, err := g.retained(ctx)
	if err != nil {
		return Summary{}, err
	}
	s := summarize(ctx, g, newCatalog(objects))
	s.Deletions, err = r.readDeletions(ctx, g)
	var newestRev uint64
	for _, o := range objects {
		newestRev = max(newestRev, o.to.Revision)
	}
	// A list of flushes is stored before its increment.
	s.Deletions = slices.DeleteFunc(s.Deletions, func(d Deletion) bool { return d.At.Revision > newestRev })
	return s, err
}

func summarize(ctx context.Context, g groupStore, c *restoreCatalog) Summary {
	s := Summary{GroupID: g.groupID, Ranges: c.restorableRanges, Gaps: c.gaps()}
	if n := len(c.objects); n == 0 {
		s.Gaps = []Gap{{}}
	} else if h, err := g.header(ctx, &c.objects[n-1]); err == nil { // Verify reports errors
		s.ShardID = h.Shard
		s.Slots = h.Slots
		s.IsEncrypted = h.Recipients != ""
	}
	if c.hasRivalHistories() {
		s.Histories = c.histories()
	}
	for i := range s.Histories {
		if h, err := g.header(ctx, &s.Histories[i].objects[0]); err == nil {
			s.Histories[i].Writer = h.Writer
		}
	}
	return s
}

// Verify reads every object of a group. It returns an error for each one that is damaged or gone,
// and what the others can restore. If an object cannot be read for another reason, Verify fails.
// Without private keys it verifies only the checksums of encrypted objects.
func (r Reader) Verify(ctx context.Context, group uint64) (s Summary, damaged []error, err error) {
	g := groupStore{r.Store, group}
	objects, err := g.retained(ctx)
	if err != nil {
		return s, nil, err
	}
	all := make([]*backupObject, len(objects))
	for i := range all {
		all[i] = &objects[i]
	}
	var results []error // of each object
	for d := range r.download(ctx, g, all, "verifying") {
		d.skipsDecryption = len(r.identities) == 0
		err := d.read(discardBody)
		if err != nil && !isDamage(err) && !errors.Is(err, fs.ErrNotExist) {
			return s, nil, fmt.Errorf("an object cannot be read, so it is not known whether it is intact: %w", err)
		}
		results = append(results, err)
	}
	marker, err := g.expiredUpTo(ctx) // retention may have deleted objects meanwhile
	if err != nil {
		return s, nil, err
	}
	var intact []backupObject
	for i, o := range objects {
		switch {
		case o.hasExpired(marker):
		case results[i] != nil:
			damaged = append(damaged, results[i])
		default:
			intact = append(intact, o)
		}
	}
	return summarize(ctx, g, newCatalog(intact)), damaged, nil
}

// RestorePlan is a restore that has been planned.
type RestorePlan struct {
	reader  Reader
	group   groupStore
	target  RestoreTarget
	objects []*backupObject
}

// Plan returns an error if the backup of a group does not cover the target.
func (r Reader) Plan(ctx context.Context, group uint64, t RestoreTarget) (*RestorePlan, error) {
	g := groupStore{r.Store, group}
	c, err := g.catalog(ctx)
	if err == nil {
		c, err = c.chooseHistory(t.History)
	}
	if err != nil {
		return nil, err
	}
	objects, err := c.plan(t)
	if err != nil {
		return nil, err
	}
	return &RestorePlan{r, g, t, objects}, nil
}

// Run creates a state in dir, as sm.Restore does, and returns its time and revision.
func (p *RestorePlan) Run(ctx context.Context, dir string, o mvcc.Options, bump uint64) (reached Point, err error) {
	last := p.objects[len(p.objects)-1]
	final, err := p.group.header(ctx, last)
	if err != nil {
		return reached, fmt.Errorf("%s: %w", p.group.path(last.name()), err)
	}
	if final.Recipients != "" && len(p.reader.identities) == 0 {
		return reached, errNoKey
	}
	next, stop := iter.Pull(p.reader.download(ctx, p.group, p.objects, "restoring"))
	defer stop()
	base, _ := next()
	reached = base.object.to
	var incrementErr error
	increments := func(apply sm.ApplyIncrement) error {
		for d, more := next(); more && incrementErr == nil; d, more = next() {
			incrementErr = d.read(func(h *objectHeader, body io.Reader) (err error) {
				upTo := uint64(mvcc.WholeIncrement)
				if d.object == last {
					if upTo, reached, err = p.target.cut(h); err != nil {
						return err
					}
				}
				return apply(body, upTo)
			})
		}
		return incrementErr
	}
	err = base.read(func(_ *objectHeader, body io.Reader) error {
		return sm.RestoreWithIncrements(dir, o, body, bump, final.CompactedRev, increments)
	})
	if incrementErr != nil {
		return reached, incrementErr // it is not about the base
	}
	return reached, err
}

// download is an object that is about to be read.
type download struct {
	group           groupStore
	object          *backupObject
	open            func() (io.ReadCloser, error)
	onBytesRead     func(bytes int)
	identities      []age.Identity
	skipsDecryption bool
}

// read calls fn with the object's content. An error names the object.
func (d *download) read(fn func(h *objectHeader, body io.Reader) error) error {
	r, err := d.open()
	if err == nil {
		defer r.Close()
		var h objectHeader
		var body io.Reader
		h, body, err = readObject(countingReader{r, d.onBytesRead}, d.group.groupID, d.object)
		if err == nil && h.Recipients != "" && !d.skipsDecryption {
			body, err = decrypt(body, d.identities)
		}
		if err == nil {
			err = fn(&h, body)
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", d.group.path(d.object.name()), err)
	}
	return nil
}

// download yields objects in order, and fetches small ones ahead.
func (r Reader) download(ctx context.Context, g groupStore, objects []*backupObject, step string) iter.Seq[*download] {
	return func(yield func(*download) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var done, total int64
		for _, o := range objects {
			total += o.sizeBytes
		}
		onBytesRead := func(n int) {
			done += int64(n)
			r.OnProgress(step, done, total)
		}
		var queue []*download
		for len(objects)+len(queue) > 0 {
			for ; len(objects) > 0 && len(queue) < prefetchObjects; objects = objects[1:] {
				queue = append(queue, &download{
					group: g, object: objects[0], open: g.opener(ctx, objects[0]), onBytesRead: onBytesRead, identities: r.identities,
				})
			}
			if !yield(queue[0]) {
				return
			}
			queue[0], queue = nil, queue[1:]
		}
	}
}

// opener returns a function that opens an object. It starts to download a small one at once.
func (g groupStore) opener(ctx context.Context, o *backupObject) func() (io.ReadCloser, error) {
	open := func() (io.ReadCloser, error) { return g.store.Get(ctx, g.path(o.name()), 0) }
	if o.sizeBytes > prefetchBytesMax {
		return open
	}
	var content bytes.Buffer
	result := make(chan error, 1)
	go func() {
		r, err := open()
		if err == nil {
			_, err = content.ReadFrom(io.LimitReader(r, prefetchBytesMax+1))
			r.Close()
		}
		result <- err
	}()
	return func() (io.ReadCloser, error) { return io.NopCloser(&content), <-result }
}

type countingReader struct {
	r           io.Reader
	onBytesRead func(bytes int)
}

func (c countingReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.onBytesRead(n)
	return n, err
}
