package conf

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
)

// TestShorterRetentionWaits also rewrites the file and loads it again, which must change nothing.
func TestShorterRetentionWaits(t *testing.T) {
	const day = 24 * time.Hour
	for _, c := range []struct {
		from, to, enabled string
		now, later        time.Duration
	}{
		{"7d", "1s", "no", 0, time.Second}, {"0", "30d", "no", 0, 30 * day}, {"7d", "1s", "yes", time.Second, time.Second},
		{"7d", "7d", "no", 7 * day, 7 * day}, {"7d", "30d", "no", 30 * day, 30 * day}, {"7d", "0", "no", 0, 0},
		{"30d", "30", "yes", 0, 7 * day}, {"604800", "604800", "no", 0, 7 * day}, {"3600000", "1h", "no", time.Hour, time.Hour},
	} {
		set := loadNewFile(t, "backup-retention "+c.from+"\nenable-protected-configs "+c.enabled)
		if err := errors.Join(set.ChangeAs(true, [][2]string{{"backup-retention", c.to}}, nil), set.Rewrite(nil)); err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		restarted, _, err := Load([]string{set.File()}, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range []*View{set.View(), restarted.View()} {
			now, later := v.BackupRetention(time.Now().Add(day-time.Hour)), v.BackupRetention(time.Now().Add(day+time.Hour))
			if now != c.now || later != c.later {
				t.Errorf("%+v: the retention is %s, and after a day %s", c, now, later)
			}
		}
	}
}

func TestRewriteKeepsUnitOfRetention(t *testing.T) {
	file := filepath.Join(t.TempDir(), "redoubt.conf")
	if err := os.WriteFile(file, []byte("backup-retention 90s\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		set, _, err := Load([]string{file}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := set.Rewrite(nil); err != nil || set.Int("backup-retention") != 90_000 {
			t.Fatalf("Rewrite: %v, with a retention of %d ms", err, set.Int("backup-retention"))
		}
	}
}

func TestRecipientsAreValidated(t *testing.T) {
	//lint:ignore SA1019 This is the kind of key that users have.
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	public, private := identity.Recipient().String(), identity.String()
	for value, accepted := range map[string]bool{
		public: true, public + " " + public: true, public[:len(public)-1]: false, public + " #" + public: false, private: false, " ": false,
	} {
		_, _, err := Load([]string{"--backup-recipients", value}, nil)
		if (err == nil) != accepted || err != nil && strings.Contains(err.Error(), private) {
			t.Errorf("backup-recipients %q: %v", value, err)
		}
	}
}
