package backup

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
	"github.com/redoubt-db/redoubt/test/manual"
)

// TestWayOut follows docs/recovery.md: a script hangs all members, the log at startup names it, and
// the group continues without it.
func TestWayOut(t *testing.T) {
	t.Parallel()
	a := start(t, "")
	group := []*node{a, start(t, "", "--join", a.Addr), start(t, "", "--join", a.Addr)}
	a.eventually("WAIT 2 1", "(integer) 2")
	fill(a)
	a.want("CONFIG SET script-steps-max 1000000000000000 large-request-changes 0", "OK") // without a limit, and not in the background
	c := wire.MustDial(t, a.Addr)
	defer c.Close()
	c.Append("CLIENT", "SETNAME", "nightly")
	c.Append("EVAL", "redis.call('set', KEYS[1], 1) while true do end", "1", "report")
	if err := errors.Join(c.Flush(), awaitHanging(a.dir)); err != nil {
		t.Fatal(err)
	}
	for _, n := range group {
		n.Kill()
	}
	for _, n := range group {
		var err error
		if n.Server, err = process.Launch(process.Command(program), n.Port, n.dir); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(n.Server.Kill)
	}
	var named []string
	warning := manual.Example(t, "recovery.md", "level=WARN", "\n  ", " ")
	// The entry may have other requests too.
	anyEntry := strings.NewReplacer(`17 requests="`, `(\d+) requests=".*`, "; through", ".*; through", `10\.0\.0\.1:6379`, `\S+`)
	line := regexp.MustCompile(anyEntry.Replace(regexp.QuoteMeta(strings.TrimSpace(warning))))
	if err := process.Until(startMax, func() error {
		if named = line.FindStringSubmatch(a.Tail()); named == nil {
			return errors.New(a.Tail())
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for _, n := range group {
		n.Kill()
	}
	command := manual.Example(t, "recovery.md", "redoubt recover --dir /var/lib/redoubt --skip", "/var/lib/redoubt", a.dir, "17", named[1])
	run(t, strings.Fields(command)[1:]...)
	r := start(t, a.dir)
	r.want("EXISTS report", "(integer) 0")
	wantFilled(r)
	joinAndCompare(t, r)
}

// awaitHanging returns when the node in dir was seen at the same entry many times in a row.
func awaitHanging(dir string) error {
	last, times := uint64(0), 0
	return process.Until(startMax, func() error {
		note, err := os.ReadFile(filepath.Join(dir, "raft", "applying"))
		if err != nil {
			return err
		}
		if index := binary.LittleEndian.Uint64(note); index == 0 || index != last {
			last, times = index, 0
		}
		if times++; times < 20 {
			return errors.New("no entry hangs")
		}
		return nil
	})
}
