package backup

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/seeding"
)

var (
	campaignDuration = flag.Duration("duration", 0, "how long TestOkMeansRestorable runs")
	campaignSeed     = flag.Uint64("seed", seeding.Or(0), "of its faults; 0 takes one from the clock")
	campaignInterval = flag.Duration("interval", 200*time.Millisecond, "its backup-interval; with 5s, ok must last two minutes")
)

const (
	stepsPerGroup = 6
	uploadsWhenOK = 24 // for this many intervals the status must have been ok
)

// backupSettings are the directives of one member.
type backupSettings struct{ url, retention, recipient string }

// campaign is one group under faults.
type campaign struct {
	*cluster.Rig
	t   *testing.T
	rng *rand.Rand

	correct  backupSettings
	settings map[*cluster.Node]backupSettings
	clocks   map[*cluster.Node]clockFile
	keyFiles map[string]string // by recipient
	staging  *node             // a copy of the group; nil if none runs
	isAway   bool              // the folder has been renamed
}

// TestOkMeansRestorable combines faults at random. Whenever the leader's backup_status has been ok
// for long enough, a restore must have what was written before that time. And once the faults are
// fixed as the manual says, the status must become ok.
func TestOkMeansRestorable(t *testing.T) {
	if *campaignDuration == 0 {
		t.Skip("it takes minutes: use -duration")
	}
	seed := cmp.Or(*campaignSeed, uint64(time.Now().UnixNano()))
	t.Log("seed", seed)
	for round, end := uint64(0), time.Now().Add(*campaignDuration); time.Now().Before(end) && !t.Failed(); round++ {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			c := newCampaign(t, rand.New(rand.NewPCG(seed, round)), 1+2*int(round%2))
			for step := 0; step < stepsPerGroup && time.Now().Before(end); step++ {
				for range 1 + c.rng.IntN(2) {
					c.injectFault()
				}
				if !c.checkRestore(2*c.window()) || c.rng.IntN(3) == 0 {
					c.fix()
					if !c.checkRestore(2*startMax + c.window()) {
						t.Fatalf("the status does not stay ok after the fix: %s", c.leader().ask("RAFT ALARM LIST"))
					}
				}
			}
		})
	}
}

func newCampaign(t *testing.T, rng *rand.Rand, size int) *campaign {
	rig, err := cluster.NewRig(t.TempDir(), program, "--ballast-size", "0", "--backup-interval", campaignInterval.String(),
		"--backup-base-interval", "20s")
	must(t, err)
	c := &campaign{Rig: rig, t: t, rng: rng, correct: backupSettings{url: t.TempDir(), retention: "30s"},
		settings: map[*cluster.Node]backupSettings{}, clocks: map[*cluster.Node]clockFile{}, keyFiles: map[string]string{}}
	t.Cleanup(rig.Close)
	if rng.IntN(2) == 0 {
		c.correct.recipient = c.newRecipient()
	}
	var join []string
	for range size {
		n, err := rig.Add()
		must(t, err)
		c.clocks[n] = newClock(t)
		n.Prefix = "env REDOUBT_TEST_CLOCK=" + string(c.clocks[n])
		c.configure(n, c.correct)
		must(t, n.Start(join...))
		join = []string{"--join", n.Addr()}
	}
	must(t, rig.AwaitVoters(size))
	c.leader().ask("SET who production")
	return c
}

func (c *campaign) window() time.Duration { return uploadsWhenOK * *campaignInterval }

func (c *campaign) newRecipient() string {
	recipient, file := newKey(c.t)
	c.keyFiles[recipient] = file
	return recipient
}

func (c *campaign) configure(n *cluster.Node, s backupSettings) {
	c.settings[n] = s
	n.Args = []string{"--backup-url", s.url, "--backup-retention", s.retention, "--backup-recipients", s.recipient}
}

func (c *campaign) leader() *node {
	n, err := c.Leader()
	must(c.t, err)
	return &node{n.Srv, c.t, n.Dir}
}

func (c *campaign) restart(nodes ...*cluster.Node) {
	for _, n := range nodes {
		n.Kill()
	}
	for _, n := range nodes {
		must(c.t, n.Launch())
	}
	for _, n := range nodes {
		must(c.t, n.Srv.WaitReady(startMax))
	}
}

func (c *campaign) injectFault() {
	n := c.Nodes[c.rng.IntN(len(c.Nodes))]
	offset := []time.Duration{-9 * 24 * time.Hour, -time.Minute, time.Minute, 9 * 24 * time.Hour}[c.rng.IntN(4)]
	change := func(edit func(*backupSettings)) func() {
		return func() {
			s := c.settings[n]
			edit(&s)
			c.configure(n, s)
			c.restart(n)
		}
	}
	faults := []struct {
		name   string
		inject func()
	}{
		{"the leader is killed", func() {
			leader, err := c.Leader()
			must(c.t, err)
			c.restart(leader)
		}},
		{"a member has no backup-url", change(func(s *backupSettings) { s.url = "" })},
		{"a member has another backup-url", change(func(s *backupSettings) { s.url = c.t.TempDir() })},
		{"a member has a short retention", change(func(s *backupSettings) { s.retention = "1ms" })},
		{"a member has other keys", change(func(s *backupSettings) { s.recipient = c.newRecipient() })},
		{"a clock jumps", func() { c.clocks[n].set(c.t, offset) }},
		{"all boot with a wrong clock", func() {
			for _, clock := range c.clocks {
				clock.set(c.t, offset)
			}
			c.restart(c.Nodes...)
		}},
		{"the store is gone", func() { c.setAway(true) }},
		{"an increment is lost", func() { c.lose("changes/2*", 1) }},
		{"the bases are lost", func() { c.lose("base/2*", 100) }},
		{"the store is emptied", func() { c.lose("*/2*", 1_000_000) }},
		{"a copy starts", c.startCopy},
		{"a copy starts", c.startCopy},
	}
	if len(c.Nodes) > 1 { // copies of several members would find the originals, and merge with them
		faults = faults[:len(faults)-2]
	}
	f := faults[c.rng.IntN(len(faults))]
	c.t.Log(time.Now().Format(time.TimeOnly), f.name)
	f.inject()
}

func (c *campaign) setAway(away bool) {
	if from, to := c.correct.url, c.correct.url+".away"; away && !c.isAway {
		must(c.t, os.Rename(from, to))
	} else if !away && c.isAway {
		must(c.t, os.Rename(to, from))
	}
	c.isAway = away
}

// lose deletes up to count of the objects that match a pattern.
func (c *campaign) lose(pattern string, count int) {
	objects, _ := filepath.Glob(c.correct.url + "/*/" + pattern)
	c.rng.Shuffle(len(objects), func(i, j int) { objects[i], objects[j] = objects[j], objects[i] })
	for _, name := range objects[:min(count, len(objects))] {
		_ = os.Remove(name) // retention may have been faster
	}
}

// startCopy starts a copy of the only member: before it, at the same time, or after it.
func (c *campaign) startCopy() {
	n := c.Nodes[0]
	c.stopCopy()
	n.Kill()
	dir, order := copyOf(c.t, n.Dir), c.rng.IntN(3)
	if order > 0 {
		must(c.t, n.Launch())
	}
	if order > 1 {
		must(c.t, n.Srv.WaitReady(startMax))
	}
	c.staging = start(c.t, dir, slices.Concat(c.Args, n.Args)...)
	c.staging.ask("SET who staging")
	if order == 0 {
		must(c.t, n.Launch())
	}
	must(c.t, n.Srv.WaitReady(startMax))
}

func (c *campaign) stopCopy() {
	if c.staging != nil {
		c.staging.Kill()
		c.staging = nil
	}
}

// fix undoes the faults, other than lost objects and a group clock that is ahead.
func (c *campaign) fix() {
	c.t.Log(time.Now().Format(time.TimeOnly), "all is fixed")
	c.setAway(false)
	if c.staging != nil {
		c.stopCopy()
		c.correct.url = c.t.TempDir()
	}
	for _, n := range c.Nodes {
		if c.clocks[n].set(c.t, 0); c.settings[n] != c.correct {
			c.configure(n, c.correct)
			c.restart(n)
		}
	}
}

// checkRestore writes until the status has been ok for the window, and then checks a restore. It
// returns false if that does not happen within the limit.
func (c *campaign) checkRestore(limit time.Duration) bool {
	var okSince time.Time
	var written int64
	var leader *cluster.Node
	err := process.Until(limit, func() (err error) {
		if c.staging != nil {
			c.staging.ask("INCR tests")
		}
		leader, err = c.Leader()
		must(c.t, err)
		count, err := leader.Do("INCR", "writes")
		info, err2 := leader.Do("INFO", "persistence")
		if cmp.Or(err, err2) != nil || client.InfoFields(info.Text)["backup_status"] != "ok" {
			okSince = time.Time{}
		} else if okSince.IsZero() {
			okSince, written = time.Now(), count.Int
		} else if time.Since(okSince) >= c.window() {
			return nil
		}
		return errors.New("the status is not ok")
	})
	if err != nil {
		alarms, _ := leader.Do("RAFT", "ALARM", "LIST")
		c.t.Logf("         not ok: %.300s", alarms)
		return false
	}
	s, dir := c.settings[leader], filepath.Join(c.t.TempDir(), "restored")
	leader.Pause() // so that retention deletes nothing during the restore
	out, err := tool("restore", "--from", s.url, "--dir", dir, "--identity-file", c.keyFiles[s.recipient])
	leader.Resume()
	must(c.t, err)
	restored := start(c.t, dir, "--ballast-size", "0")
	defer restored.Kill()
	restored.want("GET who", `"production"`)
	if got := int64(number(restored.do("GET", "writes").Text)); got < written {
		c.t.Errorf("the restore has %d writes, want at least %d", got, written)
	}
	c.t.Logf("         ok: %s", strings.SplitAfter(out, ",")[0])
	return true
}
