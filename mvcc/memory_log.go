package mvcc

import (
	"slices"
	"sort"
	"sync"
	"sync/atomic"
)

// logPageBytes is the capacity of a page. A search reads one page from its beginning. A longer
// record gets a page of its own.
const logPageBytes = 16 << 10

// recordLog has the records of a store in memory from the compacted revision on, in order. The
// applier appends, and any goroutine reads without the store's lock. A page only grows, and the
// garbage collector frees it, so a reader needs mu only to find it.
type recordLog struct {
	bytes atomic.Int64 // of the pages that are full

	mu           sync.Mutex // innermost of all locks
	pages        []logPage  // the last one may lack what was appended since publish
	lastFreedRev Revision   // no later record has been freed

	// Only the applier uses these.
	openPage    logPage // it has no records if no page is open. Otherwise it is the last of pages
	recordCount int     // of all records ever
}

type logPage struct {
	firstRev, lastRev Revision
	recordsBefore     int    // recordLog.recordCount when the page was begun
	records           []byte // as in a recordBlock
}

func (l *recordLog) append(rev Revision, record []byte) {
	page := &l.openPage
	size := blockHead + len(record)
	if len(page.records)+size > cap(page.records) {
		l.closePage()
		*page = logPage{firstRev: rev, lastRev: rev, recordsBefore: l.recordCount, records: make([]byte, 0, max(size, logPageBytes))}
		l.mu.Lock()
		l.pages = append(l.pages, *page)
		l.mu.Unlock()
	}
	page.records = appendBlockRecord(page.records, rev, record)
	page.lastRev = rev
	l.recordCount++
	if size > logPageBytes {
		l.closePage()
	}
}

func (l *recordLog) closePage() {
	l.publish()
	l.bytes.Add(int64(cap(l.openPage.records)))
	l.openPage = logPage{}
}

// publish shows readers what has been appended.
func (l *recordLog) publish() {
	if len(l.openPage.records) == 0 {
		return
	}
	l.mu.Lock()
	l.pages[len(l.pages)-1] = l.openPage
	l.mu.Unlock()
}

// freeOldest removes the oldest page if it is full, and has only records below a main revision.
func (l *recordLog) freeOldest(main uint64) (page logPage, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.fullPageCount() == 0 || l.pages[0].lastRev.Main >= main {
		return logPage{}, false
	}
	page = l.pages[0]
	l.pages[0] = logPage{}
	l.pages = l.pages[1:]
	l.lastFreedRev = page.lastRev
	l.bytes.Add(-int64(cap(page.records)))
	return page, true
}

// fullPageCount needs mu, and the store's lock.
func (l *recordLog) fullPageCount() int {
	if len(l.openPage.records) == 0 {
		return len(l.pages)
	}
	return len(l.pages) - 1
}

// pagesBelow returns how many pages freeOldest would remove. It needs RLock.
func (l *recordLog) pagesBelow(main uint64) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return sort.Search(l.fullPageCount(), func(i int) bool { return l.pages[i].lastRev.Main >= main })
}

// recordsAfter returns the number of records in the pages that begin after a main revision. It
// needs RLock.
func (l *recordLog) recordsAfter(main uint64) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := sort.Search(len(l.pages), func(i int) bool { return l.pages[i].firstRev.Main > main })
	if at == len(l.pages) {
		return 0
	}
	return l.recordCount - l.pages[at].recordsBefore
}

// copyTo makes an empty log a reader of the pages that exist now.
func (l *recordLog) copyTo(reader *recordLog) {
	l.mu.Lock()
	defer l.mu.Unlock()
	reader.pages = slices.Clone(l.pages)
	reader.lastFreedRev = l.lastFreedRev
}

// drop frees all pages of a reader.
func (l *recordLog) drop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pages = nil
	l.lastFreedRev = EndOf(latest)
}

// pageFrom returns the first page with a record at or after rev. It is empty if there is none.
func (l *recordLog) pageFrom(rev Revision) (logPage, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.lastFreedRev.IsZero() && rev.Compare(l.lastFreedRev) <= 0 {
		return logPage{}, ErrCompacted
	}
	at := sort.Search(len(l.pages), func(i int) bool { return l.pages[i].lastRev.Compare(rev) >= 0 })
	if at == len(l.pages) {
		return logPage{}, nil
	}
	return l.pages[at], nil
}

// each calls fn with the records at from..to, until it returns an error. A record must not be
// changed. each returns ErrCompacted if one of them has been freed.
func (l *recordLog) each(from, to Revision, fn func(rev Revision, record []byte) error) error {
	for from.Compare(to) <= 0 {
		page, err := l.pageFrom(from)
		if err != nil || len(page.records) == 0 {
			return err
		}
		for rest := page.records; len(rest) > 0; {
			var rev Revision
			var record []byte
			rev, record, rest = cutRecord(rest)
			if rev.Compare(to) > 0 {
				return nil
			}
			if rev.Compare(from) < 0 {
				continue
			}
			if err := fn(rev, record); err != nil {
				return err
			}
		}
		from = page.lastRev.Next()
	}
	return nil
}

// read returns a copy of the record of a revision, or errNoRow.
func (l *recordLog) read(rev Revision) (record []byte, err error) {
	err = l.each(rev, rev, func(_ Revision, found []byte) error {
		record = slices.Clone(found)
		return nil
	})
	if err != nil || record == nil {
		return nil, errNoRow
	}
	return record, nil
}

// changedUpTo is Store.ChangedUpTo.
func (l *recordLog) changedUpTo(main uint64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	count := sort.Search(len(l.pages), func(i int) bool { return l.pages[i].firstRev.Main > main })
	if count == 0 {
		return 0
	}
	last := l.pages[count-1].firstRev.Main
	for rest := l.pages[count-1].records; len(rest) > 0; {
		var rev Revision
		rev, _, rest = cutRecord(rest)
		if rev.Main > main {
			break
		}
		last = rev.Main
	}
	return last
}

// logReader is a recordReader for a store in memory.
type logReader struct {
	log    *recordLog
	values *valueHistory
	// hasLost reports whether the patch of a revision may have been freed.
	hasLost func(rev Revision) bool
}

func (r logReader) Close() error { return nil }

func (r logReader) eachRecord(from, last uint64, fn func(rev Revision, record []byte) error) error {
	return r.log.each(Revision{Main: from}, EndOf(last), fn)
}

func (r logReader) readPatch(row, rev Revision) ([]byte, error) {
	patch := r.values.readPatch(row, rev)
	if patch == nil && r.hasLost(rev) {
		return nil, ErrCompacted
	}
	return patch, nil
}

func (r logReader) readSuperseded(l *FeedChange) (was diskRecord, err error) {
	err = was.decode(l.supersededRev, l.supersededRecord)
	return was, err
}

func (r logReader) readSharedValue(l *FeedChange) ([]byte, error) {
	was, err := r.readSuperseded(l)
	return was.element.Value, err
}

// freeLog frees at most max of the pages and values of the log that compaction has passed, and
// returns how many. It comes before the old versions, which may drop the patches of those values.
func (s *Store) freeLog(max int) (done int) {
	m := s.inMemory
	main := s.freeableRev()
	for rows := &m.values.loggedRows; done < max && rows.len > 0 && rows.at(0).Main <= main; done++ {
		row := rows.pop()
		m.releaseValue(row, row)
	}
	for ; done < max; done++ {
		page, ok := m.log.freeOldest(main)
		if !ok {
			break
		}
		m.countFreedPage(&page)
	}
	return done
}

// logGarbage returns how many items freeLog has to free for a compaction.
func (m *memoryStore) logGarbage(main uint64) int {
	return m.log.pagesBelow(main) + m.values.loggedRows.before(func(row Revision) bool { return row.Main > main })
}
