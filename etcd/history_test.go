package etcd_test

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

func (n *node) revision() int64 {
	return must(n.Range(n.ctx, &pb.RangeRequest{Key: []byte("any")})).Header.Revision
}

func script(lines ...string) string {
	var text string
	for _, line := range lines {
		text += "redis.call('" + strings.ReplaceAll(line, " ", "','") + "') "
	}
	return `EVAL "` + text + `" 0`
}

func TestOneEventForAKeyInARevision(t *testing.T) {
	n := start(t)
	live := n.watch("", "\x00", 0)
	deletions := n.watchWith(&pb.WatchCreateRequest{
		Key: []byte("k"), Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT},
	})
	var all []string
	for _, step := range [][]string{
		{script("SET k 1", "EXPIRE k 100"), "PUT k=1 2/2/2"},
		{script("INCR k", "SET j 1", "INCR k"), "PUT j=1 3/3/1", "PUT k=3 2/3/4 was k=1 2/2/2"},
		{script("DEL k", "SET k 4"), "PUT k=4 4/4/1 was k=3 2/3/4"},
		{script("SET new 1", "DEL new")},
		{script("SET k 5", "DEL k"), "DELETE k= 0/6/0 was k=4 4/4/1"},
		{script("RENAME j k", "RENAME k j"), "PUT j=1 7/7/1 was j=1 3/3/1"},
		{script("DEL j", "HSET j f v", "DEL j"), "DELETE j= 0/8/0 was j=1 7/7/1"},
		{script("HSET h f v", "SET h s", "SETRANGE h 5000 x", "APPEND h y"), "PUT h=(5002)y 9/9/3"},
	} {
		n.Run(step[0])
		all = append(all, step[1:]...)
	}
	for _, w := range []*watcher{live, n.watch("", "\x00", 1)} {
		for _, want := range all {
			n.is(w.next(), want)
		}
	}
	n.is(deletions.next(), "DELETE k= 0/4/0")
	n.is(deletions.next(), "DELETE k= 0/6/0")
}

func TestWatchFromTheCompactedRevision(t *testing.T) {
	n := start(t)
	n.Run("MSET a old gone old moved old replaced old")
	n.Run(script("HSET hash f v", "SADD set m"))
	n.Run(script("SET a 1", "SET a 2", "DEL gone", "RENAME moved to", "SUNIONSTORE replaced set", "EXPIRE hash 100", "HSET hash g v",
		"SETRANGE long 5000 x", "SELECT 1", "SET other 1"))
	n.Want("COMPACT 4", "OK")
	must(pb.NewMaintenanceClient(n.conn).Defragment(n.ctx, &pb.DefragmentRequest{})) // the old versions are gone when it returns

	w := n.watch("", "\x00", n.revision())
	n.Run("SET a 3")
	for _, want := range []string{
		"PUT a=2 2/4/3", "DELETE gone= 0/4/0", "DELETE moved= 0/4/0", "PUT to=old 4/4/1", "DELETE replaced= 0/4/0",
		"PUT long=(5001)x 4/4/1",
		"PUT a=3 2/5/4 was a=2 2/4/3",
	} {
		n.is(w.next(), want)
	}
	n.is(n.watch("a", "", 3).next(), "compacted 4")
}

func TestQuietStoreKeepsTheEventsOfItsLastRevision(t *testing.T) {
	n := start(t, "--history-max-age", "1ms")
	for _, value := range []string{"1", "2", "3"} {
		n.put("a", value)
	}
	process.Await(t, "history is compacted", func() bool { return n.list("a", "", 2) == compacted })
	n.is(n.watch("a", "", n.revision()).next(), "PUT a=3 2/4/3 was a=2 2/3/2")
}

func TestCompactDefragmentDisarm(t *testing.T) {
	const noSpace = "etcdserver: mvcc: database space exceeded"
	n := start(t)
	maintenance := pb.NewMaintenanceClient(n.conn)
	size := func() int64 { return must(maintenance.Status(n.ctx, &pb.StatusRequest{})).DbSize }
	value := make([]byte, 1<<20)
	for range 12 {
		rand.Read(value)
		n.is(n.put("k", string(value)), "")
	}
	must(maintenance.Defragment(n.ctx, &pb.DefragmentRequest{}))
	n.Want("AT 2 STRLEN k", fmt.Sprint("(integer) ", len(value))) // nothing was compacted
	n.Want("CONFIG SET quota-bytes 8mb", "OK")
	process.Await(t, "the quota is reached", func() bool { return n.put("small", "1") == noSpace })

	must(n.Compact(n.ctx, &pb.CompactionRequest{Revision: n.revision()}))
	must(maintenance.Defragment(n.ctx, &pb.DefragmentRequest{}))
	if got := size(); got > 4<<20 {
		t.Errorf("%d bytes are left of one value of 1 MB", got)
	}
	for _, alarm := range must(maintenance.Alarm(n.ctx, &pb.AlarmRequest{})).Alarms {
		must(maintenance.Alarm(n.ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: alarm.MemberID, Alarm: alarm.Alarm}))
	}
	n.is(n.put("new", "1"), "")
	n.Want("STRLEN k", fmt.Sprint("(integer) ", len(value)))
}
