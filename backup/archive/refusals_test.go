package archive

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/redoubt-db/redoubt/backup/internal/compress"
	"github.com/redoubt-db/redoubt/internal/objectstore"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

func putHeader(t *testing.T, store objectstore.Store, h objectHeader) {
	t.Helper()
	o := backupObject{isBase: h.From == Point{}, from: h.From, to: h.To}
	var content bytes.Buffer
	err := writeObject(&content, &h, "", compress.Fast, func(io.Writer) error { return nil })
	if err == nil {
		err = store.Put(t.Context(), groupStore{store, h.Group}.path(o.name()), &content)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// uploaderAfter returns the Uploader of a group that has made one revision in each of the seconds.
func uploaderAfter(t *testing.T, seconds ...int64) *Uploader {
	m := simulate.NewStandalone(t)
	for _, second := range seconds {
		m.NowMillis = second * 1000
		m.Do("INCR", "n")
	}
	u := NewUploader(Options{
		Machine: m.Machine, Log: slog.New(slog.DiscardHandler), AwaitSync: func() {}, OtherShards: func() []OtherShard { return nil },
		ReadIndex: func(done func(error)) { done(nil) }, HasDiverged: func() bool { return false },
	})
	t.Cleanup(u.resign)
	return u
}

func TestRolledBackDisksContinueNoBackup(t *testing.T) {
	g, original := storeWith(t, ""), uploaderAfter(t, 10, 11, 12)
	if err := original.queue.add(original.o.Machine, 0); err != nil {
		t.Fatal(err)
	}
	tip := original.queue.checkpoints[0].header
	tip.Group = g.groupID
	putHeader(t, g.store, tip)
	for _, c := range []struct {
		seconds []int64
		want    error
	}{
		{[]int64{10, 11, 12}, nil},
		{[]int64{10, 11, 12, 20}, nil},
		{[]int64{10}, errDiverged},
		{[]int64{10, 20}, errDiverged},
		{[]int64{10, 20, 21}, errDiverged},
		{[]int64{10, 20, 21, 22}, errDiverged}, // it has made the lost revisions again, and more
	} {
		if _, err := resumeChain(t.Context(), uploaderAfter(t, c.seconds...), g); !errors.Is(err, c.want) {
			t.Errorf("a group with revisions at %v: %v, want %v", c.seconds, err, c.want)
		}
	}
}

// Slot 100 moves from shard 1 to shard 2, whose increments end at different times.
func TestClusterIsRestoredWithEachSlotOnce(t *testing.T) {
	for _, c := range []struct{ leavesAt, arrivesAt int }{{13, 16}, {16, 13}} {
		r := Reader{Store: storeWith(t, "").store}
		putShard := func(id uint64, before, after string, changesAt int) {
			putHeader(t, r.Store, objectHeader{Group: id, Shard: id, To: at(10), Slots: before})
			putHeader(t, r.Store, objectHeader{Group: id, Shard: id, From: at(10), To: at(changesAt), Slots: after, SlotsChanged: true})
			putHeader(t, r.Store, objectHeader{Group: id, Shard: id, From: at(changesAt), To: at(20), Slots: after})
		}
		putShard(1, "100-16383", "101-16383", c.leavesAt)
		putShard(2, "0-99", "0-100", c.arrivesAt)
		for second, want := range map[int64]string{9: "", 10: "0-99", 12: "0-99", 13: "", 15: "", 16: "0-100", 20: "0-100", 21: ""} {
			list, err := r.Shards(t.Context(), time.Unix(second, 0))
			if (err != nil) != (want == "") || err == nil && (len(list) != 2 || list[0].Slots.String() != want) {
				t.Errorf("%+v, second %d: %v, %v; want %q first", c, second, list, err, want)
			}
		}
	}
}

func TestTimesMustMatchRevisions(t *testing.T) {
	for _, c := range []struct {
		target   RestoreTarget
		revision uint64
	}{{RestoreTarget{Revision: 13}, 12}, {RestoreTarget{Time: time.Unix(12, 0)}, 9}, {RestoreTarget{Time: time.Unix(12, 0)}, 16}} {
		h := objectHeader{From: at(10), To: at(15), Seconds: []sm.LastRevisionOfSecond{{Second: 11, Revision: c.revision}}}
		if _, _, err := c.target.cut(&h); !errors.Is(err, errDamaged) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestUnreadableTipStartsNewChain(t *testing.T) {
	withHeader := func(magic, header string) string {
		content := bytes.NewBufferString(magic)
		if err := writeCompressed(content, compress.Fast, func(w io.Writer) error {
			_, err := io.WriteString(w, header)
			return err
		}); err != nil {
			t.Fatal(err)
		}
		return content.String()
	}
	g, tip := storeWith(t, ""), backupObject{isBase: true, to: at(1)}
	u := uploaderAfter(t, 10)
	for want, content := range map[string]string{
		sm.ErrNewer.Error():         "redoubt-archive 3\n",
		"has no header":             withHeader(objectMagic, "{\n"),
		"does not match its format": withHeader(encryptedMagic, "{}\n"),
	} {
		if err := g.store.Put(t.Context(), g.path(tip.name()), strings.NewReader(content)); err != nil {
			t.Fatal(err)
		}
		if _, err := g.header(t.Context(), &tip); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v, want %q", err, want)
		}
		if c, err := resumeChain(t.Context(), u, g); err != nil || c.tipHeader != nil {
			t.Errorf("%s: the chain is %+v, %v", want, c, err)
		}
	}
	g.store = unreachableStore{g.store}
	if _, err := resumeChain(t.Context(), u, g); !errors.Is(err, objectstore.ErrUnavailable) {
		t.Errorf("an outage is taken for damage: %v", err)
	}
}

func TestAuditThatMustDeleteNothing(t *testing.T) {
	g := storeWith(t, "10 10-15 15 15-20 20 20-25")
	g.store = observedStore{g.store, func() { t.Error("an object is deleted") }}
	if err := g.audit(t.Context(), at(25), Settings{}); err != nil {
		t.Errorf("without a retention period: %v", err)
	}
	putHeader(t, g.store, objectHeader{Group: g.groupID, From: at(15), To: Point{at(17).Time, 99, 99}})
	if err := g.audit(t.Context(), at(25), Settings{Retention: time.Second}); err != errRivalHistories {
		t.Errorf("with the objects of a copy: %v", err)
	}
}

func TestBaseForOtherKeysIsReplaced(t *testing.T) {
	u, s := uploaderAfter(t, 20), Settings{Recipients: "a-new-key"}
	c := &uploadChain{uploader: u, group: storeWith(t, "10 10-15"), tipHeader: &objectHeader{To: at(15)}, baseTimeMillis: unknownBase}
	c.startVerification(t.Context(), s)
	<-u.wakeup
	if c.collectVerification(s); c.isVerified || c.baseTimeMillis != 0 {
		t.Errorf("the chain relies on the base of %d; verified: %v", c.baseTimeMillis, c.isVerified)
	}
}

func TestEmptyLocationFollowsOtherVoters(t *testing.T) {
	u := uploaderAfter(t, 10)
	u.settings.Respect(Policy{IsEnabled: true, Recipients: "a-digest"})
	if _, err := resumeChain(t.Context(), u, storeWith(t, "")); !errors.Is(err, errNoRecipients) {
		t.Errorf("a leader without recipients would begin a backup in plain text: %v", err)
	}
}

func TestEmptyBackupIsReported(t *testing.T) {
	u := uploaderAfter(t, 20)
	u.store = storeWith(t, "")
	if _, err := (Reader{Store: u.store.store}).Plan(t.Context(), u.store.groupID, RestoreTarget{}); err == nil {
		t.Error("a restore is planned")
	}
	for _, wantsError := range []bool{false, true} { // a follower first gives the leader some time
		if isCurrent, err := u.observe(t.Context()); isCurrent || (err != nil) != wantsError {
			t.Errorf("current: %v, %v; want an error: %v", isCurrent, err, wantsError)
		}
		u.staleSince = u.staleSince.Add(-observeInterval)
	}
}

func TestCheckpointsAreLimited(t *testing.T) {
	u := uploaderAfter(t, 20)
	for i := range checkpointsMax + 1 {
		if err := u.queue.add(u.o.Machine, 0); err != nil || len(u.queue.checkpoints) != min(i+1, checkpointsMax) {
			t.Fatalf("%d of %d checkpoints wait: %v", len(u.queue.checkpoints), i+1, err)
		}
	}
}

// An object that is too large to be downloaded ahead is still read to its end.
func TestLargeObjectIsVerified(t *testing.T) {
	g, base := storeWith(t, ""), backupObject{isBase: true, to: at(10)}
	var content bytes.Buffer
	if err := writeObject(&content, &objectHeader{Group: g.groupID, To: base.to}, "", compress.Fast, func(w io.Writer) error {
		_, err := io.CopyN(w, rand.NewChaCha8([32]byte{}), 2*prefetchBytesMax)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	r := Reader{Store: g.store, OnProgress: func(string, int64, int64) {}}
	for missing := range 2 {
		if err := g.store.Put(t.Context(), g.path(base.name()), bytes.NewReader(content.Bytes()[:content.Len()-missing])); err != nil {
			t.Fatal(err)
		}
		if _, damaged, err := r.Verify(t.Context(), g.groupID); err != nil || len(damaged) != missing {
			t.Errorf("without its last %d bytes: %v, %v", missing, damaged, err)
		}
	}
}

func TestRestoreInsideMoveNamesTheIncrement(t *testing.T) {
	u, g := uploaderAfter(t, 10), storeWith(t, "")
	wantError(t, u.queue.add(u.o.Machine, 0), "<nil>")
	base, chain := u.queue.pop(), uploadChain{uploader: u, group: g}
	base.header.Group = g.groupID
	wantError(t, chain.putBase(t.Context(), base, base.header, ""), "<nil>")
	putHeader(t, g.store, objectHeader{Group: g.groupID, From: base.header.To, To: at(20), SlotsChanged: true})
	r := Reader{Store: g.store, OnProgress: func(string, int64, int64) {}}
	plan, err := r.Plan(t.Context(), g.groupID, RestoreTarget{Revision: 15})
	if err == nil {
		_, err = plan.Run(t.Context(), "/restored", simulate.StoreOptions(vfs.NewMem()), 0)
	}
	if text := fmt.Sprint(err); !strings.HasPrefix(text, g.path(changesFolder)) || !strings.Contains(text, "slots were moving") {
		t.Errorf("the restore ends with %v", err)
	}
}
