package archive

import "testing"

func TestMassDeletions(t *testing.T) {
	for _, c := range []struct {
		before, after int64
		isMass        bool
	}{{999, 0, false}, {1000, 0, true}, {50_000, 45_001, false}, {50_000, 45_000, true}, {0, 5000, false}} {
		cp := checkpoint{header: objectHeader{KeyCount: &c.after}}
		if d, ok := cp.deletionSince(&objectHeader{To: at(5), KeyCount: &c.before}); ok != c.isMass {
			t.Errorf("from %d to %d keys: %s, %t", c.before, c.after, d, ok)
		}
	}
}

func FuzzDeletionName(f *testing.F) {
	f.Add(Deletion{At: at(5)}.name())
	f.Add(Deletion{at(5), 1000}.name())
	f.Fuzz(func(t *testing.T, name string) {
		if d, ok := parseDeletion(name); ok && d.name() != name {
			t.Errorf("%q is read as %s", name, d.name())
		}
	})
}
