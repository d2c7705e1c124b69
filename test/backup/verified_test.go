package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// awaitAlarm writes until the alarms contain a text.
func (n *node) awaitAlarm(text string) {
	n.t.Helper()
	must(n.t, process.Until(startMax, func() error {
		if alarms := n.ask("INCR writes", "RAFT ALARM LIST"); !strings.Contains(alarms, text) {
			return fmt.Errorf("the alarms are %s, want %q", alarms, text)
		}
		return nil
	}))
}

func copyOf(t *testing.T, dir string) string {
	to := filepath.Join(t.TempDir(), "copy")
	must(t, os.CopyFS(to, os.DirFS(dir)))
	return to
}

func TestLocationIsEmptied(t *testing.T) {
	t.Parallel()
	n, folder := startWithBackup(t)
	n.ask("SET a 1")
	n.awaitBackup()
	must(t, os.Rename(filepath.Join(folder, names(t, folder)), filepath.Join(t.TempDir(), "away")))
	n.awaitBackupInfo("gaps", func(v string) bool { return v != "0" })
	n.awaitBackup()
	n.Kill()
	restoreFrom(t, folder).want("GET a", `"1"`)
}

func TestCopyUploadsNothing(t *testing.T) {
	t.Parallel()
	n, folder := startWithBackup(t, "--ballast-size", "0")
	args := []string{"--backup-url", folder, "--backup-interval", "50ms", "--enable-protected-configs", "yes"}
	n.awaitBackup()
	n.stop()
	dir := copyOf(t, n.dir)
	n = start(t, n.dir, args...)
	n.ask("SET who production", "INCR orders")
	n.awaitBackup()
	n.stop()

	staging := start(t, dir, args...)
	staging.awaitBackupInfo("status", func(v string) bool { return v == "err" })
	staging.awaitAlarm("DIVERGED")
	for range 50 { // it passes the original, and compacts the revision at which that ends
		staging.ask("SET who staging")
	}
	staging.ask("COMPACT " + staging.field("REVISION INFO", "current"))
	staging.stop()
	staging = start(t, dir, args...)
	staging.awaitAlarm("not from this group's history")
	restoreFrom(t, folder).want("GET who", `"production"`)

	staging.ask("CONFIG SET backup-url " + t.TempDir())
	staging.awaitBackup()
	staging.eventually("RAFT ALARM LIST", "[]")
}

// The two copies start with copies of the backup too, which are merged later.
func TestCopiesUploadAtTheSameTime(t *testing.T) {
	t.Parallel()
	n, folder := startWithBackup(t, "--ballast-size", "0")
	n.awaitBackup()
	n.stop()
	other := copyOf(t, folder)
	staging := start(t, copyOf(t, n.dir), "--backup-url", other, "--backup-interval", "50ms")
	n = start(t, n.dir, "--backup-url", folder, "--backup-interval", "50ms")
	n.ask("SET who production", "INCR orders", "INCR orders")
	n.awaitBackup()
	staging.ask("SET who staging")
	staging.awaitBackup()
	staging.Kill()
	increments, _ := filepath.Glob(other + "/*/changes/2*")
	for _, name := range increments {
		must(t, os.Rename(name, folder+strings.TrimPrefix(name, other)))
	}
	n.awaitAlarm("a copy of this group has uploaded")
	n.Kill()

	refused(t, "CONFLICT: history", "check", folder)
	refused(t, "choose one with --history", "restore", "--from", folder, "--dir", t.TempDir())
	var restored string
	for _, m := range regexp.MustCompile(`history (\w+) ends`).FindAllStringSubmatch(run(t, "restore", "--from", folder, "--list"), -1) {
		restored += restoreFrom(t, folder, "--history", m[1]).ask("GET who")
	}
	if restored != `"staging""production"` && restored != `"production""staging"` {
		t.Errorf("the histories have %s", restored)
	}
}

// newKey returns a public key, and a file with its private key.
func newKey(t *testing.T) (recipient, file string) {
	//lint:ignore SA1019 This is the kind of key that users have.
	identity, err := age.GenerateX25519Identity()
	must(t, err)
	file = filepath.Join(t.TempDir(), "key")
	must(t, os.WriteFile(file, []byte(identity.String()+"\n"), 0o600))
	return identity.Recipient().String(), file
}

func TestEncryptionIsTurnedOn(t *testing.T) {
	t.Parallel()
	recipient, key := newKey(t)
	n, folder := startWithBackup(t)
	n.ask("SET a 1")
	n.awaitBackup()
	n.ask("SET a 2")
	plain := n.awaitBackup()
	n.ask("SET b 1")                           // the encrypted base gets a later revision
	for _, value := range []string{"3", "4"} { // the second start continues after an encrypted object
		n.stop()
		n = start(t, n.dir, "--backup-url", folder, "--backup-interval", "50ms", "--backup-recipients", recipient)
		n.ask("SET a " + value)
		n.awaitBackup()
	}
	n.Kill()
	if out := run(t, "check", folder); !strings.Contains(out, ", encrypted") || !strings.Contains(out, "bases 2,") {
		t.Errorf("check shows %s", out)
	}
	run(t, "check", "--identity-file", key, folder)
	refused(t, "the backup is encrypted", "restore", "--from", folder, "--dir", t.TempDir())
	restoreFrom(t, folder, "--identity-file", key).want("GET a", `"4"`)
	restoreFrom(t, folder, "--to-revision", plain).want("GET a", `"2"`)
}

func TestVoterWithoutBackup(t *testing.T) {
	t.Parallel()
	n, folder := startWithBackup(t)
	n.awaitBackup()
	other := start(t, "", "--join", n.Addr, "--enable-protected-configs", "yes", "--backup-interval", "50ms")
	n.awaitAlarm(other.Addr + " has no backup-url")
	n.awaitBackupInfo("status", func(v string) bool { return v == "err" })

	other.ask("CONFIG SET backup-url " + filepath.Join(folder, "missing"))
	n.awaitAlarm("cannot read the backup")
	n.awaitBackupInfo("status", func(v string) bool { return v == "err" })

	other.ask("CONFIG SET backup-url " + folder)
	for _, member := range []*node{n, other} {
		member.awaitBackupInfo("status", func(v string) bool { return v == "ok" })
	}
}

func TestListShowsMassDeletions(t *testing.T) {
	t.Parallel()
	n, folder := startWithBackup(t)
	n.do("EVAL", "for i = 1, 1500 do redis.call('SET', i, i) end redis.call('SET', 'kept', 1)", "0")
	n.awaitBackup()
	n.nextSecond()
	n.do("EVAL", "for i = 1, 1500 do redis.call('DEL', i) end", "0")
	n.awaitBackup()
	n.nextSecond()
	n.ask("FLUSHALL", "SET after 1")
	n.awaitBackup()
	n.Kill()
	list := run(t, "restore", "--from", folder, "--list")
	flush := regexp.MustCompile(`Flush of database 0 .*the second before is (\S+)`).FindStringSubmatch(list)
	end := regexp.MustCompile(` to (.*): bases`).FindStringSubmatch(list)
	if flush == nil || end == nil || !strings.Contains(list, "1500 keys were deleted") {
		t.Fatalf("the list is:\n%s", list)
	}
	restoreFrom(t, folder, "--to-time", flush[1]).want("KEYS *", `["kept"]`)
	restoreFrom(t, folder, "--to-time", end[1]).want("KEYS *", `["after"]`)
}
