package snapshot

import (
	"maps"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/internal/glob"
)

// test/outside/etcd tests this package against a real etcd.

func TestParsePasswords(t *testing.T) {
	got, err := ParsePasswords("\ufeffroot:a:b\r\n\r\napp: c \n")
	if want := map[string]string{"root": "a:b", "app": " c "}; err != nil || !maps.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	if _, err := ParsePasswords("root:a\nsecret\n"); err == nil || err.Error() != "line 2 is not of the form user:password" {
		t.Errorf("a line without a colon: %v", err)
	}
}

// FuzzPermissions: the patterns of two permissions give a key exactly the access that etcd's ranges
// give it, and one pattern allows all of it.
func FuzzPermissions(f *testing.F) {
	f.Add("a", "b", 0, "a*", "", 1, "a*")
	f.Add("[a]", "[a^", 2, "[a]x", "", 0, "a")
	f.Add("\x00", "\x00", 0, "\xff", "\x00", 1, "\xffz")
	f.Add("a\xff", "b", 0, "a\xff", "b", 1, "a\xff\xff")
	f.Add("a", "c", 2, "b\\", "", 0, "b\\")
	f.Fuzz(func(t *testing.T, key1, end1 string, type1 int, key2, end2 string, type2 int, key string) {
		var grants []keyPermission
		var want, got acl.Access
		for _, p := range []*authpb.Permission{
			{Key: []byte(key1), RangeEnd: []byte(end1), PermType: authpb.Permission_Type(type1)},
			{Key: []byte(key2), RangeEnd: []byte(end2), PermType: authpb.Permission_Type(type2)},
		} {
			if g, ok := grantOf(p); ok {
				grants = append(grants, g)
				from, end := string(p.Key), string(p.RangeEnd)
				if end == "" && key == from || end != "" && key >= from && (end == "\x00" || key < end) {
					want |= g.access
				}
			}
		}
		patterns, onePatternSuffices := patternsOf(grants), want == 0
		for _, p := range patterns {
			if glob.Match([]byte(p.Pattern), []byte(key)) {
				got, onePatternSuffices = got|p.Access, onePatternSuffices || p.Access == want
			}
		}
		if key != "" && (got != want || !onePatternSuffices) {
			t.Errorf("the patterns %q give %q the access %d, want %d", patterns, key, got, want)
		}
	})
}

func FuzzParse(f *testing.F) {
	f.Add(appendLease(nil, 7, 60))
	f.Add(append(appendRevision(nil, 3, 1), deletionMark))
	f.Fuzz(func(t *testing.T, b []byte) {
		if id, ttl, err := parseLease(b); err == nil {
			if id2, ttl2, err := parseLease(appendLease(nil, id, ttl)); err != nil || id2 != id || ttl2 != ttl {
				t.Errorf("lease %d of %d s became %d of %d s: %v", id, ttl, id2, ttl2, err)
			}
		}
		if main, sub, _, err := parseRevision(b); err == nil && string(appendRevision(nil, main, sub)) != string(b[:revisionBytes]) {
			t.Errorf("%x was read as %d-%d", b, main, sub)
		}
	})
}
