package console

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/internal/client"
)

func TestGroupByPrefix(t *testing.T) {
	many := func(format string, n int) (list []string) {
		for i := range n {
			list = append(list, fmt.Sprintf(format, i))
		}
		return list
	}
	for _, test := range []struct {
		name      string
		names     []string
		beginning string
		want      string
	}{
		{"few", []string{"b", "a:2", "a:1", "a:1"}, "", "a:1 a:2 b"},
		{"many", slices.Concat([]string{"z", "a"}, many("user:%02d", 20)), "", "a user:(20) z"},
		{"one below many", many("u:%02d", 19), "", strings.Join(many("u:%02d", 19), " ")},
		{"inside a prefix", slices.Concat(many("user:a:%02d", 30), []string{"user:b"}), "user:", "user:a:(30) user:b"},
		{"a pattern in front", slices.Concat(many("x%02d:a", 2)), "", "x00:a x01:a"},
		{"none", nil, "", ""},
	} {
		var got []string
		for _, l := range groupByPrefix(test.names, test.beginning) {
			text := string(l.Name.Text)
			if l.Count > 0 {
				text += fmt.Sprintf("(%d)", l.Count)
			}
			got = append(got, text)
		}
		if s := strings.Join(got, " "); s != test.want {
			t.Errorf("%s: %s, want %s", test.name, s, test.want)
		}
	}
}

// rows reads lines of HISTORY, oldest first, and returns them newest first as the command does: "5
// put field value".
func rows(lines string) (list []client.Reply) {
	text := func(s string) client.Reply { return client.Reply{Text: s} }
	for line := range strings.SplitSeq(lines, "; ") {
		words := strings.Fields(line)
		what := client.Reply{Null: true}
		switch len(words) {
		case 3:
			what = text(words[2])
		case 4:
			what = client.Reply{List: []client.Reply{text(words[2]), text(words[3])}}
		}
		list = append(list, client.Reply{List: []client.Reply{text(words[0] + "-0"), text(words[1]), what, text("1")}})
	}
	slices.Reverse(list)
	return list
}

// formatWrites formats changes as the page does: "5 a 1>2", with "?" for a value that needs a
// lookup.
func formatWrites(list []KeyRevision) string {
	var out []string
	for _, w := range list {
		line := w.Revision
		for _, c := range w.Changes {
			line += " " + c.Kind
			if c.Count > 0 {
				line += fmt.Sprint(c.Count)
			}
			if c.Element != nil {
				line += " " + string(c.Element.Text)
			}
			if c.needsOldValue {
				line += " ?"
			} else if c.Before != nil {
				line += " " + string(c.Before.Text)
			}
			if c.After != nil {
				line += ">" + string(c.After.Text)
			}
		}
		if w.Truncated {
			line += " ..."
		}
		out = append(out, line)
	}
	return strings.Join(out, "; ")
}

func unknownType(uint64) string { return "" }

func TestHistoryHasPreviousValues(t *testing.T) {
	for _, test := range []struct {
		name, rows, now string
		more            bool
		want            string
	}{
		{"a string", "1 set a; 2 set b; 3 del; 4 set c", "string", false, "4 set>c; 3 del b; 2 set a>b; 1 set ?>a"},
		{"a hash", "1 create hash; 1 put a 1; 1 put b 1; 2 put a 2; 3 remove b; 4 put b 3", "hash", false,
			"4 put b>3; 3 remove b 1; 2 put a 1>2; 1 create2"},
		{"the middle of a hash", "5 put a 2; 6 put a 3; 7 remove b", "hash", false, "7 remove b ?; 6 put a 2>3; 5 put a ?>2"},
		{"one write, two elements", "5 put a 2; 5 put b 2", "hash", false, "5 put a ?>2 put b ?>2"},
		{"there are more rows", "5 put a 2; 6 put a 3; 6 put b 3", "hash", true, "6 put a 2>3 put b ?>3"},
		{"one write fills the page", "6 put a 3; 6 put b 3", "hash", true, "6 put a ?>3 put b ?>3 ..."},
		{"a new deadline", "1 create hash; 1 put a 1; 2 set hash; 3 put a 2", "hash", false, "3 put a ?>2; 2 touch; 1 create1"},
		{"a string named as a type", "1 set hash; 2 set hash", "string", false, "2 set hash>hash; 1 set ?>hash"},
		{"a list", "1 create list; 1 put x; 2 put y; 3 remove", "list", false, "3 remove; 2 put>y; 1 create1"},
		{"a set", "1 create set; 1 put x; 2 put y; 3 remove x", "set", false, "3 remove x; 2 put y; 1 create1"},
		{"a field twice", "1 create hash; 1 put a 1; 1 put a 2", "hash", false, "1 create1"},
		{"another type", "1 create set; 1 put x; 2 del; 2 set a", "string", false, "2 del set>a; 1 create1"},
	} {
		if got := formatWrites(readHistory(rows(test.rows), test.now, 0, unknownType).writes(test.more)); got != test.want {
			t.Errorf("%s: %s\nwant %s", test.name, got, test.want)
		}
	}
}

// TestTypeOfOldRows: a row does not say to which type of key it belongs.
func TestTypeOfOldRows(t *testing.T) {
	list := func(uint64) string { return "list" }
	for lines, want := range map[string]string{"5 set list; 6 put x": "6 put>x; 5 touch", "5 put x": "5 put>x"} {
		if got := formatWrites(readHistory(rows(lines), "set", 0, list).writes(false)); got != want {
			t.Errorf("%s: %s, want %s", lines, got, want)
		}
	}
}

// TestCompactedElementsAreAskedFor: the row of the creation stays in the history when those of its
// elements are gone.
func TestCompactedElementsAreAskedFor(t *testing.T) {
	if got, want := formatWrites(readHistory(rows("1 create hash; 5 put a 5; 6 put a 6"), "hash", 4, unknownType).writes(false)),
		"6 put a 5>6; 5 put a ?>5; 1 create"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestKeyReadsOldVersions(t *testing.T) {
	history := wire([]any{[]any{"9-0", "put", []any{"a", "3"}, 4, "deploy-bot", "ams-2", 500}, []any{
		"8-0", "put", []any{"b", "2"}, 3, nil, nil, nil,
	}})
	n := &fakeNode{replies: map[string]string{
		"DBSIZE": ":1\r\n", "TYPE h": "+hash\r\n", "HLEN h": ":2\r\n", "PTTL h": ":-1\r\n",
		"INFO revisions":             wire("revision_compacted:7\r\n"),
		"CONFIG GET history-max-age": wire([]any{"history-max-age", "600000"}), "HISTORY h REV WHO COUNT 2": history,
		"HISTORY h REV WHO COUNT 50": history,
		"AT 8 TYPE h":                "+hash\r\n", "AT 8 HGET h a": wire("1"),
	}}
	got, err := userConsole{Console: newConsole(t, n), user: defaultUser}.key(t.Context(), keyRequest{Key: "h"})
	if err != nil {
		t.Fatal(err)
	}
	k := got.(*KeyPage)
	if s := formatWrites(k.Writes); k.Retention != "10 min" || k.Size != 2 || len(k.Writes) != 2 {
		t.Errorf("%+v, %s", k, s)
	}
	if w := k.Writes[0]; w.Changes[0].Before == nil || w.Changes[0].Before.Text != "1" || w.At != 500 || w.Client != "deploy-bot" ||
		w.Node != "ams-2" {
		t.Errorf("revision 9: %+v", w)
	}
	if w := k.Writes[1]; w.Changes[0].BeforeCompacted || w.At != 0 || w.Client != "" {
		t.Errorf("revision 8: %+v, and revision 7 can be read", w)
	}
}

func TestMergeKeys(t *testing.T) {
	line := func(name string, count int) KeyListRow {
		return KeyListRow{Name: &Excerpt{Text: BinarySafeString(name)}, Count: count}
	}
	all := mergeKeys([]string{"1", "2", "3", "4"}, []KeyListPage{
		{Lines: []KeyListRow{line("a", 0), line("u:", 20)}, Total: 21},
		{Lines: []KeyListRow{line("u:", 0), line("u:7", 0), line("z", 0)}, Total: 3, Cursor: "9"},
		{Lines: []KeyListRow{line("u:", 30)}, Total: 30, Cursor: "5"},
		{},
	}, []error{nil, nil, nil, errBadRequest})
	got := fmt.Sprint(all.Total, " ", all.Cursor, " ", len(all.Missing))
	for _, l := range all.Lines {
		got += fmt.Sprint(" ", l.Name.Text, "=", l.Count)
	}
	if want := "54 2:9,3:5 1 a=0 u:=52 z=0"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
