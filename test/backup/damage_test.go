package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/damage"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

func objects(t *testing.T, folder, kind string) []string {
	list, err := filepath.Glob(filepath.Join(folder, "*", kind, "2*"))
	must(t, err)
	return list
}

// Whatever happens to one object, a restore has every write or fails. Only the loss of the newest
// object looks as if it had never been uploaded.
func TestEveryObject(t *testing.T) {
	recipient, key := newKey(t)
	for kind, recipients := range map[string]string{"plain": "none", "encrypted": recipient} {
		if kind == "plain" && !damage.All() {
			continue
		}
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			n, folder := startWithBackup(t, "--backup-recipients", recipients)
			n.awaitBackup()
			for _, command := range []string{"SET a 1", "FLUSHALL", "SET b " + strings.Repeat("long", 1000), "SET c 3"} {
				n.ask(command)
				n.awaitBackup()
			}
			n.stop()
			increments := objects(t, folder, "changes")
			damage.EachFile(t, folder, func(t *testing.T, url, name string) {
				dir := filepath.Join(t.TempDir(), "restored")
				_, restoreErr := tool("restore", "--from", url, "--dir", dir, "--identity-file", key)
				if _, checkErr := tool("check", url); (checkErr == nil) != (restoreErr == nil) {
					t.Errorf("check: %v; restore: %v", checkErr, restoreErr)
				}
				if restoreErr != nil {
					return
				}
				r := start(t, dir)
				r.want("EXISTS a", "(integer) 0")
				r.want("GET b", fmt.Sprintf("%q", strings.Repeat("long", 1000)))
				if _, err := os.Stat(filepath.Join(url, name)); err == nil || !strings.HasSuffix(increments[len(increments)-1], name) {
					r.want("GET c", `"3"`)
				}
			})
		})
	}
}

func TestDamagedObjectIsReplaced(t *testing.T) {
	t.Parallel()
	n, folder := startWithBackup(t)
	n.awaitBackup()
	for i, kind := range []string{"base", "changes"} {
		n.ask("INCR a")
		n.awaitBackup()
		list := objects(t, folder, kind)
		content, err := os.ReadFile(list[len(list)-1])
		must(t, err)
		content[len(content)/2] ^= 1
		must(t, os.WriteFile(list[len(list)-1], content, 0o600))
		n.awaitBackupInfo("gaps", func(v string) bool { return number(v) > i })
		n.awaitBackup()
		restoreFrom(t, folder).want("GET a", fmt.Sprintf(`"%d"`, i+1))
	}
}

func TestEncryptionEndsOnlyOnRequest(t *testing.T) {
	t.Parallel()
	recipient, _ := newKey(t)
	n, folder := startWithBackup(t, "--backup-recipients", recipient)
	for range 2 {
		n.ask("INCR a")
		n.awaitBackup()
	}
	for _, isTipDamaged := range []bool{false, true} {
		n.stop()
		before := objects(t, folder, "*")
		if isTipDamaged {
			must(t, os.Truncate(before[len(before)-1], 0))
		}
		n = start(t, n.dir, "--backup-url", folder, "--backup-interval", "50ms", "--enable-protected-configs", "yes")
		n.awaitAlarm("has no backup-recipients")
		if after := objects(t, folder, "*"); len(after) != len(before) {
			t.Fatalf("the objects were %q, and are %q", before, after)
		}
	}
	for _, recipients := range []string{"none", recipient, ""} {
		n.do("CONFIG", "SET", "backup-recipients", recipients)
		process.Await(t, "the encryption follows "+recipients, func() bool {
			n.ask("INCR writes")
			n.awaitBackup()
			return strings.Contains(run(t, "restore", "--from", folder, "--list"), ", encrypted") == (recipients == recipient)
		})
	}
	restoreFrom(t, folder).want("GET a", `"2"`)
}

func TestShardWithoutBackup(t *testing.T) {
	t.Parallel()
	recipient, _ := newKey(t)
	n, folder := startWithBackup(t, "--backup-recipients", recipient)
	other := start(t, "", "--enable-protected-configs", "yes", "--backup-interval", "50ms")
	n.ask("RAFT SHARD ADD "+other.Addr, "RAFT SHARD MOVE 3000-3009 "+other.Addr)
	n.awaitAlarm(other.Addr + ") have no recent backup")
	n.awaitBackupInfo("status", func(v string) bool { return v == "err" })
	process.Await(t, "check names the slots", func() bool { return strings.Contains(run(t, "check", folder), "the slots 3000-3009") })
	other.ask("CONFIG SET backup-url " + folder)
	n.awaitAlarm("is not encrypted")
	other.ask("CONFIG SET backup-recipients " + recipient)
	n.awaitBackup()
}
