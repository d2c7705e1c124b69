package conf

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
)

func TestRetentionNeedsUnit(t *testing.T) {
	for value, accepted := range map[string]bool{
		"30": false, "720": false, "604800": false, "3599999": false,
		"0": true, "30d": true, "30ms": true, "1800000": true, "3600000": true, "3600001": true,
	} {
		_, _, err := Load([]string{"--backup-retention", value}, nil)
		if (err == nil) != accepted || err != nil && !strings.Contains(err.Error(), value+"d for days") {
			t.Errorf("backup-retention %s: %v", value, err)
		}
	}
}

func TestShorterRetentionIsProtected(t *testing.T) {
	for _, c := range []struct {
		from, to, enabled string
		accepted          bool
	}{
		{"7d", "1s", "no", false}, {"0", "30d", "no", false},
		{"7d", "7d", "no", true}, {"7d", "30d", "no", true}, {"7d", "0", "no", true}, {"7d", "1s", "yes", true},
	} {
		set, _, err := Load([]string{"--backup-retention", c.from, "--enable-protected-configs", c.enabled}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := set.ChangeAs(true, [][2]string{{"backup-retention", c.to}}, nil); (err == nil) != c.accepted {
			t.Errorf("%+v: %v", c, err)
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
		if err := set.Rewrite(); err != nil || set.Int("backup-retention") != 90_000 {
			t.Fatalf("Rewrite: %v, with a retention of %d ms", err, set.Int("backup-retention"))
		}
	}
}

func TestRecipientsAreValidated(t *testing.T) {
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
