package sm

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
)

// TestDocumentsOfRelease5 runs the same commands before and after SemanticsOfRelease5.
func TestDocumentsOfRelease5(t *testing.T) {
	before, after := newTypedRig(t, uint64(keyspace.SemanticsOfRelease4)), newTypedRig(t, uint64(keyspace.SemanticsOfRelease5))
	for _, r := range []*rig{before, after} {
		r.writes(command.ChangeUsers, "0", "reader", "reader on nopass %R~* +@all")
	}
	longPaths := "FT.CREATE long ON JSON SCHEMA"
	for _, name := range "abcde" {
		longPaths += " $[?(" + strings.Repeat("@||", 20_000) + "@)] AS " + string(name) + " TAG"
	}
	for _, c := range [][3]string{
		{longPaths, "+OK", "-ERR the parsed definition"},
		{`JSON.SET j $ {"a":[[1,9],[2]]}`, "+OK", "+OK"},
		{"JSON.DEL j $.a[?(@[*]>5)]", ":0", ":1"},
		{"FT.CREATE i SCHEMA t TEXT", "+OK", "+OK"},
		{"reader FT.DROPINDEX i", "+OK", "-NOPERM"},
		{"FT.CREATE german LANGUAGE german SCHEMA t TEXT", "-ERR FILTER and LANGUAGE", "+OK"},
		{"FT.CREATE filtered FILTER @n>1 SCHEMA t TEXT", "-ERR FILTER and LANGUAGE", "+OK"},
		{"FT.DROPINDEX filtered DD", "-", "-ERR DD is not supported"},
		{"FT.DROPINDEX filtered", "-", "+OK"},
		{"JSON.MSET j $.no.parent 1", "+OK", "$-1"},
	} {
		for i, r := range []*rig{before, after} {
			argv := words(c[0])
			if string(argv[0]) == "reader" {
				argv = append([][]byte{[]byte(command.CheckAs)}, argv...)
			}
			b := &batch{}
			b.add(AppendCommand(nil, 0, argv), LocalOp{})
			if got := r.run(b)[0]; !strings.HasPrefix(got, c[1+i]) {
				t.Errorf("%.60s = %.100s, want %s", c[0], got, c[1+i])
			}
		}
	}
}
