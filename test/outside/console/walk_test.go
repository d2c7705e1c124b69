package console

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/redoubt-db/redoubt/test/lib/seeding"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const walkSteps = 72

func seed() uint64 { return seeding.Or(1) }

// walk writes random keys of all types, follows random links, and compares each screen with the
// replies of the client port.
type walk struct {
	*browser
	c       client
	random  *rand.Rand
	keys    []string
	checked map[string]int // screens, by the type of their value
}

func walkTypes() []string {
	return []string{"string", "hash", "list", "set", "zset", "stream", "ReJSON-RL", "MBbloom--", "vectorset"}
}

func walkAtRandom(t *testing.T, b *browser, command string) {
	t.Log("seed", seed())
	n := start(t, command, "ams-1")
	w := &walk{browser: b, c: n.dial(t), random: rand.New(rand.NewPCG(seed(), 0)), checked: map[string]int{}}
	for i := range 2 * len(walkTypes()) {
		w.keys = append(w.keys, fmt.Sprint(w.text(), i, w.pick("", " ", `\`, "\xff")))
		w.change(i, []int{3, 130}[i/len(walkTypes())])
		for range 5 {
			w.change(i, 1)
		}
	}
	b.load(n.console + "#keys")
	for step := 0; step < walkSteps && !t.Failed(); step++ {
		w.change(w.random.IntN(len(w.keys)), 1)
		if step%4 == 0 {
			w.openListed(w.keys[step/4%len(w.keys)])
		} else {
			b.redraws(func() {
				b.eval(fmt.Sprintf(`{ const links = document.querySelectorAll(%q);
					(links[%d %% links.length] ?? document.querySelector('.names a')).click() }`,
					w.pick("article a", ".value a", ".more a, .open"), w.random.IntN(1000)))
			})
		}
		w.checkKey(w.screen())
	}
	for _, keyType := range walkTypes() {
		if w.checked[keyType] == 0 {
			t.Errorf("the walk has seen no %s", keyType)
		}
	}
	if t.Failed() {
		t.Logf("at %.300s the page says\n%.3000s", b.eval("location.hash"), b.eval("document.querySelector('article').innerText"))
	}
	for _, problem := range b.takeProblems() {
		t.Errorf("%.600s", problem)
	}
}

func (w *walk) pick(choices ...string) string { return choices[w.random.IntN(len(choices))] }

// text returns odd bytes. Long texts share their beginning, so that they differ only at the end.
func (w *walk) text() string {
	text := ""
	if w.random.IntN(8) == 0 {
		text = strings.Repeat("é-", 160)
	}
	for range w.random.IntN(4) {
		text += w.pick("a", "hash", " ", "  ", `\`, `\x41`, `\n`, "\n", "\x00", "\xfe", "😀", "😁", "\u202e",
			"*", "[", `"`, "<b>", "&", "+", "%")
	}
	return text
}

// change makes a write that adds count elements to key number i, or sometimes another write.
func (w *walk) change(i, count int) {
	key, keyType := w.keys[i], walkTypes()[i%len(walkTypes())]
	name := func() string { return fmt.Sprint(w.text(), w.random.IntN(200)) }
	if count == 1 && w.random.IntN(3) == 0 {
		others := [][]string{{"EXPIRE", key, fmt.Sprint(10000 + w.random.IntN(10000))}}
		if names := slices.Sorted(maps.Keys(w.content(key, "").elements)); len(names) > 1 {
			old := w.pick(names...)
			others = append(others, map[string][][]string{
				"hash": {{"HDEL", key, old}, {"HSET", key, old, w.text()}}, "list": {{"LPOP", key}, {"LSET", key, "0", w.text()}},
				"set": {{"SREM", key, old}}, "zset": {{"ZREM", key, old}, {"ZINCRBY", key, "-500", old}}, "stream": {{"XDEL", key, old}},
				"vectorset": {{"VREM", key, old}},
			}[keyType]...)
		}
		w.c.do(others[w.random.IntN(len(others))]...)
		return
	}
	w.c.do("MULTI")
	for range count {
		switch keyType {
		case "string":
			w.c.do("SET", key, w.pick("", strings.Repeat("😀 line\n", 1000))+w.text())
		case "hash":
			w.c.do("HSET", key, name(), w.text())
		case "list":
			w.c.do(w.pick("LPUSH", "RPUSH"), key, w.text())
		case "set":
			w.c.do("SADD", key, name())
		case "zset":
			w.c.do("ZADD", key, fmt.Sprint(w.random.IntN(1000)), name())
		case "stream":
			w.c.do("XADD", key, "*", w.text(), w.text(), "n", w.text())
		case "ReJSON-RL":
			w.c.do("JSON.SET", key, "$", fmt.Sprintf(`{"n":%d,"text":"%s"}`, w.random.IntN(3), w.pick("a  b", "😀", "😁")))
		case "MBbloom--":
			w.c.do("BF.ADD", key, name())
		case "vectorset":
			w.c.do("VADD", key, "VALUES", "2", "1", fmt.Sprint(w.random.IntN(9)), name(),
				"SETATTR", fmt.Sprintf(`{"n":%d}`, w.random.IntN(3)))
		}
	}
	w.c.do("EXEC")
}

// content is a whole value.
type content struct {
	keyType, text string
	elements      map[string][]string
}

// content reads a key as of a revision, or now for "".
func (w *walk) content(key, revision string) content {
	var at []string
	if revision == "0" {
		return content{keyType: "none"}
	} else if revision != "" {
		at = []string{"AT", revision}
	}
	ask := func(command string, args ...string) wire.Reply {
		return w.c.MustDo(w.t, slices.Concat(at, []string{command, key}, args)...)
	}
	v := content{keyType: ask("TYPE").Text, elements: map[string][]string{}}
	pairs := func(r wire.Reply) {
		for pair := range slices.Chunk(r.Elems, 2) {
			if pair[1].Kind == ':' {
				pair[1].Text = fmt.Sprint(pair[1].Int)
			}
			v.elements[pair[0].Text] = []string{pair[1].Text}
		}
	}
	switch v.keyType {
	case "string":
		v.text = ask("GET").Text
	case "ReJSON-RL":
		v.text = ask("JSON.GET").Text
	case "hash":
		pairs(ask("HGETALL"))
	case "zset":
		pairs(ask("ZRANGE", "0", "-1", "WITHSCORES"))
	case "MBbloom--":
		pairs(ask("BF.INFO"))
	case "list":
		for i, e := range ask("LRANGE", "0", "-1").Elems {
			v.elements[strconv.Itoa(i)] = []string{e.Text}
		}
	case "set":
		for _, e := range ask("SMEMBERS").Elems {
			v.elements[e.Text] = []string{e.Text}
		}
	case "stream":
		for _, e := range ask("XRANGE", "-", "+").Elems {
			v.elements[e.Elems[0].Text] = e.Elems[1].Texts()
		}
	case "vectorset":
		for _, e := range ask("VRANGE", "-", "+", "-1").Elems {
			v.elements[e.Text] = []string{ask("VGETATTR", e.Text).Text}
		}
	}
	return v
}

func (v content) equals(other content) bool {
	return v.keyType == other.keyType && v.text == other.text && maps.EqualFunc(v.elements, other.elements, slices.Equal)
}

// screen is what the page shows, read from its elements.
type screen struct {
	Names                   []string
	Key, Headline, Value    string
	Revisions               []string // of the history
	IsCompared, IsHex       bool
	Text                    []string // of a string: text and escapes in turn
	Rows                    []shownRow
	IsOpen, HasNext, IsFrom bool
}

type shownRow struct {
	Name          shownText
	Before, After []shownText
	IsMarked      bool
}

// shownText is a text in the page's notation, and whether the page says that it is only a part.
type shownText struct {
	Text   string
	IsPart bool
}

func (w *walk) screen() screen {
	return run(w.browser, chromedp.Evaluate[screen](`(() => {
		const all = (selector, root = document) => [...root.querySelectorAll(selector)], one = selector => document.querySelector(selector);
		const text = e => ({ Text: e.querySelector('.bytes')?.innerText ?? e.innerText, IsPart: /\(.* (bytes|kB)\)$/.test(all('.dim', e).at(-1)?.innerText) });
		const cell = e => !e?.querySelector('.bytes') ? null : e.querySelector('.word') ? all('.word', e).map(text) : [text(e)];
		const pre = one('.value pre'), parts = [''], nodes = document.createTreeWalker(pre ?? document.createElement('p'), NodeFilter.SHOW_TEXT);
		while (nodes.nextNode()) {
			if (nodes.currentNode.parentElement.matches('.escape')) parts.push(nodes.currentNode.data, '');
			else parts[parts.length - 1] += nodes.currentNode.data;
		}
		return {
			Names: all('.names .name').map(e => e.innerText), Key: one('h1 code')?.innerText, Value: one('.value')?.innerText,
			Headline: one('.change .large')?.innerText, Revisions: all('.history td.revision').map(e => e.innerText.replace(/\D/g, '')),
			IsCompared: !!one('.elements .before'), IsHex: !!pre?.matches('.after .hex'), Text: pre?.matches('.after *') ? parts : [],
			IsOpen: !!one('#close'), HasNext: !!one('#next'), IsFrom: !!one('#beginning'),
			Rows: all('.elements tbody tr').map(row => ({ Name: text(row.cells[0].matches('.before') && !row.cells[0].querySelector('.bytes') ? row.cells[1] : row.cells[0]),
				Before: cell(row.querySelector('.before')), After: cell(row.querySelector('.after')), IsMarked: row.ariaCurrent === 'true' })),
		};
	})()`))
}

var escapes = regexp.MustCompile(`\\(x[0-9a-f]{2}|u[0-9a-f]{4}|n|\\)`)

// unescape reads the page's notation, independently of the page.
func unescape(shown string) string {
	if shown == `""` {
		return ""
	}
	return escapes.ReplaceAllStringFunc(shown, func(escape string) string {
		text, _ := strconv.Unquote(`"` + escape + `"`) // Go has the same escapes
		return text
	})
}

// matches reports whether a text is the whole, or a part of it that is marked as such.
func (s shownText) matches(whole string) bool {
	if text := unescape(s.Text); s.IsPart {
		return text != whole && strings.Contains(whole, text)
	}
	return unescape(s.Text) == whole
}

// openListed opens a key from the list, or by a search for its name. It must be shown as it is now,
// from its start.
func (w *walk) openListed(key string) {
	w.search("*")
	names := w.screen().Names
	sorted := slices.Sorted(slices.Values(w.keys))
	if len(names) != len(sorted) {
		w.t.Fatalf("the list has %d names, want %d", len(names), len(sorted))
	}
	at := slices.Index(sorted, key)
	if !strings.Contains(names[at], " … (") {
		w.search(names[at])
		at = 0
	}
	w.redraws(func() { w.eval(fmt.Sprintf("document.querySelectorAll('.names a')[%d].click()", at)) })
	if s := w.screen(); unescape(s.Key) != key || s.IsFrom || !strings.Contains(s.Value, "the latest value") {
		w.t.Errorf("the link to %q shows %q, or not its current value from the start", key, s.Key)
	}
}

func (w *walk) checkKey(s screen) {
	key := unescape(s.Key)
	var after, before content
	revision := 0
	if title := regexp.MustCompile(`After, ([\d\x{202f}]+)`).FindStringSubmatch(s.Value); title != nil {
		revision, _ = strconv.Atoi(strings.ReplaceAll(title[1], "\u202f", ""))
		after, before = w.content(key, strconv.Itoa(revision)), w.content(key, strconv.Itoa(revision-1))
	} else if regexp.MustCompile("no longer in this part|This part has no elements").MatchString(s.Value) && (s.IsOpen || s.IsFrom) {
		return // a write has changed the part since the link was made
	} else {
		after = w.content(key, "") // by itself, as of the time of reading
	}
	w.checked[after.keyType]++
	if strings.Contains(s.Value, "the latest value") && !after.equals(w.content(key, "")) {
		w.t.Errorf("revision %d is not the current value", revision)
	}
	isOneChange := !strings.Contains(s.Headline, "\n")
	if isOneChange && strings.Contains(s.Headline, "value unchanged") && !after.equals(before) {
		w.t.Errorf("revision %d has changed the value", revision)
	}
	for _, shown := range s.Revisions[:min(len(s.Revisions), 5)] {
		if len(w.c.MustDo(w.t, "HISTORY", key, "FROM", shown, "TO", shown, "COUNT", "1").Elems) == 0 {
			w.t.Errorf("revision %s has not changed the key", shown)
		}
	}
	if len(after.elements) == 0 {
		w.checkText(s, after, before)
		return
	}
	for _, row := range s.Rows {
		w.checkRow(row, s.IsCompared, after, before)
	}
	names := maps.Clone(after.elements)
	maps.Copy(names, before.elements)
	if !s.IsOpen && !strings.Contains(s.Value, "This is a part of") && len(s.Rows) != len(names) {
		w.t.Errorf("%d elements are shown as all, want %d", len(s.Rows), len(names))
	}
}

// checkRow looks for an element that the row shows truly. A shortened name may fit several.
func (w *walk) checkRow(row shownRow, isCompared bool, after, before content) {
	for _, side := range []content{after, before} {
		for name := range side.elements {
			now, old := after.elements[name], before.elements[name]
			if row.Name.matches(name) && slices.EqualFunc(row.After, now, shownText.matches) &&
				(!isCompared || slices.EqualFunc(row.Before, old, shownText.matches) && row.IsMarked != slices.Equal(now, old)) {
				return
			}
		}
	}
	w.t.Errorf("no element is as this row shows it: %+v", row)
}

func (w *walk) checkText(s screen, after, before content) {
	var shown string
	for i, part := range s.Text {
		if i%2 == 1 {
			part = unescape(part)
		}
		shown += part
	}
	if s.IsHex {
		lines := strings.Split(shown, "\n")
		shown = ""
		for _, line := range lines {
			row, _ := hex.DecodeString(strings.ReplaceAll(line[8:31], " ", "")) // an error shows as a difference
			shown += string(row)
		}
	}
	var compact bytes.Buffer
	if strings.Contains(s.Value, "indented for display") && json.Compact(&compact, []byte(shown)) == nil {
		shown = compact.String()
	}
	want := after.text
	if m := regexp.MustCompile(`(?:After, \d+|At [\d:]+) bytes (\d+) to (\d+) of`).FindStringSubmatch(
		strings.ReplaceAll(s.Value, "\u202f", "")); m != nil {
		first, _ := strconv.Atoi(m[1])
		last, _ := strconv.Atoi(m[2])
		want = want[first : last+1]
	} else if strings.Contains(s.Value, "The value ends before this part") && len(s.Text) == 0 && s.IsFrom {
		want = ""
	}
	if shown != want {
		w.t.Errorf("the value is shown as %.200q, want %.200q", shown, want)
	}
	if strings.Contains(s.Value, "did not change the value") != after.equals(before) {
		w.t.Errorf("the page is wrong on whether the value has changed")
	}
}
