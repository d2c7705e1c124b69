package redisfiles

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func (n *testNode) fetch(number int) string {
	text := fmt.Sprintf("by redis-cli --rdb\xffsum %04d", number)
	n.NoteExport(strings.NewReader(text), int64(len(text)))
	return text
}

func TestFetchedDumpCountsAsRequested(t *testing.T) {
	for name, afterFetch := range map[string]func(*testNode){
		"nothing":       func(*testNode) {},
		"another fetch": func(n *testNode) { n.fetch(2) },
		"a crash":       func(n *testNode) { n.saveIfDue(time.Now()); n.start() },
	} {
		t.Run("after "+name, func(t *testing.T) {
			n := newNode(t, "")
			n.start()
			n.put("dump.rdb", n.fetch(1))
			afterFetch(n)
			n.must(n.Stop(StopSave))
			n.start()
			n.want("folders", len(n.glob(asidePrefix+"*")), 0)
			n.Release(1)
			n.want("the dump on a full disk", n.read("dump.rdb"), "revision 0")
		})
	}
}

func TestOnlyRecentCopiesCountAsFetched(t *testing.T) {
	var fetched fetchedCopies
	now := time.Now()
	fetched.add(fetchedCopy{"yesterday", now.Add(-24 * time.Hour)})
	fetched.add(fetchedCopy{"first", now})
	if fetched.has("yesterday") || !fetched.has("first") {
		t.Errorf("the copies are %v", fetched.copies)
	}
	for range fetchedCopiesMax {
		fetched.add(fetchedCopy{"later", now})
	}
	if fetched.has("first") {
		t.Errorf("there are %d copies", len(fetched.copies))
	}
}
