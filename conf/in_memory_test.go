package conf

import (
	"strings"
	"testing"
)

func TestMemoryRefusesWhatNeedsTheDisk(t *testing.T) {
	for name, value := range map[string]string{
		"max-data-size": "1gb", "quota-bytes": "1gb", "appendonly": "yes", "save": "60 1", "keep-redis-files": "yes",
		"resume-after-power-loss": "no", "resume-after-data-loss": "no",
	} {
		if _, _, err := Load([]string{"--" + name, value, "--durability", "memory"}, nil); err == nil ||
			!strings.Contains(err.Error(), name) || !strings.Contains(err.Error(), "durability memory") {
			t.Errorf("%s %s at startup: %v", name, value, err)
		}
		set, _, err := LoadOver([]string{"--keep-redis-files", "yes"}, []string{"--durability", "memory", "--save", ""}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if set.Bool("keep-redis-files") || !set.Bool("resume-after-power-loss") || !set.Bool("resume-after-data-loss") {
			t.Error("the defaults are those of a node with a disk")
		}
		if err := set.ChangeAs(true, [][2]string{{name, value}}, nil); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("CONFIG SET %s %s: %v", name, value, err)
		}
	}
}
