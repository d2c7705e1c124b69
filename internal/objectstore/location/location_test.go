package location

import (
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]Location{
		"/mnt/backups/":                  {Folder: "/mnt/backups"},
		"file:///mnt/my%20backups":       {Folder: "/mnt/my backups"},
		"s3://b":                         {Bucket: "b", Host: amazonHost, TLS: true, DualStack: true},
		"s3://b/p/q/?region=r":           {Bucket: "b", Prefix: "p/q/", Host: amazonHost, TLS: true, DualStack: true, Region: "r"},
		"s3://b/p?endpoint=http://h:90/": {Bucket: "b", Prefix: "p/", Host: "h:90"},
		"s3://b?endpoint=https://h&credentials=instance&addressing=virtual&part-size-mb=1024&kms-key=k": {
			Bucket: "b", Host: "h", TLS: true, Role: Instance, Addressing: Virtual, PartBytes: 1 << 30, KMSKey: "k",
		},
	} {
		if got, err := Parse(text); got != want || err != nil {
			t.Errorf("Parse(%q) = %+v, %v, want %+v", text, got, err, want)
		}
	}
	for _, text := range []string{
		"", "backups", "file://host/x", "https://SECRET/b", "s3://", "s3://key:SECRET@b", "s3://key:12/SECRET@b", "s3://key:SECRET%zz",
		"s3://b?password=SECRET", "s3://b?SECRET", "s3://b?endpoint=h", "s3://b?endpoint=http://key:SECRET%40h",
		"s3://b?endpoint=http://h/SECRET", "s3://b?region=a&region=b", "s3://b#SECRET",
		"s3://b?credentials=SECRET", "s3://b?addressing=SECRET", "s3://b?part-size-mb=4", "s3://b?part-size-mb=1025",
	} {
		if _, err := Parse(text); err == nil || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("Parse(%q): %v", text, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("s3://b/p?endpoint=http://h:90&region=r&credentials=container&addressing=path&part-size-mb=5&kms-key=k")
	f.Fuzz(func(t *testing.T, text string) {
		if l, err := Parse(text); err == nil && (l.Folder == "") == (l.Bucket == "" || l.Host == "") {
			t.Errorf("Parse(%q) = %+v", text, l)
		}
	})
}
