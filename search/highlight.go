package search

import (
	"bytes"
	"cmp"
	"math"
	"slices"
)

// This file has HIGHLIGHT, which puts tags around the words that match, and SUMMARIZE, which keeps
// only the passages around them. Both change the text fields of the results, and nothing else.

// markup is the options HIGHLIGHT and SUMMARIZE of a request.
type markup struct {
	highlighted, summarized []string // nil without the option; an empty list means all fields
	open, close             string
	passages, passageWords  int
	separator               string // follows each passage
}

func (m *markup) parseHighlight(a *arguments) {
	m.highlighted = parseMarkupFields(a)
	m.open = "<b>"
	m.close = "</b>"
	if a.accept("TAGS") {
		m.open, m.close = a.text("TAGS"), a.text("TAGS")
	}
}

func (m *markup) parseSummarize(a *arguments) {
	m.summarized = parseMarkupFields(a)
	m.passages = 3
	m.passageWords = 20
	m.separator = "... "
	for {
		switch {
		case a.accept("FRAGS"):
			m.passages = a.integer("FRAGS", 1, math.MaxUint16)
		case a.accept("LEN"):
			m.passageWords = a.integer("LEN", 1, math.MaxInt32)
		case a.accept("SEPARATOR"):
			m.separator = a.text("SEPARATOR")
		default:
			return
		}
	}
}

func parseMarkupFields(a *arguments) []string {
	if a.accept("FIELDS") {
		return a.list("FIELDS", fieldsMax)
	}
	return []string{}
}

// textWord is the position of a word in a text.
type textWord struct {
	from, to int
	matches  bool
}

// textWordBytes is the memory of a textWord.
const textWordBytes = 24

// applyMarkup changes the texts of the results as HIGHLIGHT and SUMMARIZE ask.
func (r *Request) applyMarkup(source Source, results []Result) {
	m := &r.markup
	if m.highlighted == nil && m.summarized == nil {
		return
	}
	d := newDocument(r.index, source)
	var wanted []*word
	eachScoringWord(r.query.root, nil, 1, func(w *word, _ float64) { wanted = append(wanted, w) })
	var words []textWord
	for _, result := range results {
		for i := range result.Properties {
			p := &result.Properties[i]
			d.spend(len(r.index.Fields) + len(r.returned) + len(m.highlighted) + len(m.summarized))
			field := r.textFieldOf(p.Name)
			if field == noField || p.Kind != TextValue {
				continue
			}
			named := func(list []string) bool {
				return list != nil && (len(list) == 0 || slices.Contains(list, p.Name) || slices.Contains(list, r.index.Fields[field].Name))
			}
			if highlights, summarizes := named(m.highlighted), named(m.summarized); highlights || summarizes {
				words = d.findWords(words[:0], p.Text, field, wanted)
				p.Text = m.render(source, p.Text, words, highlights, summarizes)
			}
		}
	}
}

// textFieldOf returns the text field from which a property of the results comes, or noField.
func (r *Request) textFieldOf(property string) int {
	if at := slices.IndexFunc(r.returned, func(p projection) bool { return p.name == property }); at >= 0 {
		property = r.returned[at].source
	}
	return slices.IndexFunc(r.index.Fields, func(f Field) bool {
		return f.Type == Text && (f.Name == property || f.Identifier == property)
	})
}

// findWords appends the words of a field's text, and says which of them the query wants.
func (d *document) findWords(list []textWord, text string, field int, wanted []*word) []textWord {
	wanted = slices.DeleteFunc(slices.Clone(wanted), func(w *word) bool {
		d.spend(1 + len(w.fields)/bytesPerStep)
		return !slices.Contains(w.fields, field)
	})
	d.spend(len(text))
	reserved := cap(list)
	for raw, rest := nextWord([]byte(text)); len(raw) > 0; raw, rest = nextWord(rest) {
		d.buf = d.buf[:0]
		term := unescape(d.lower(raw))
		matches := !d.stopwords[string(term)] && slices.ContainsFunc(wanted, func(w *word) bool {
			return d.matchWord(&w.pattern, &d.index.Fields[field], term)
		})
		to := len(text) - len(rest)
		if list = append(list, textWord{to - len(raw), to, matches}); cap(list) > reserved {
			d.source.Reserve((cap(list) - reserved) * textWordBytes)
			reserved = cap(list)
		}
	}
	return list
}

func (m *markup) render(source Source, text string, words []textWord, highlights, summarizes bool) string {
	var out []byte
	write := func(s string) {
		source.Reserve(len(s))
		out = append(out, s...)
	}
	// quote writes the text between two offsets, which has these words.
	quote := func(from, to int, words []textWord) {
		for _, w := range words {
			if w.matches && highlights {
				for _, s := range [...]string{text[from:w.from], m.open, text[w.from:w.to], m.close} {
					write(s)
				}
				from = w.to
			}
		}
		write(text[from:to])
	}
	if !summarizes || len(words) == 0 {
		quote(0, len(text), words)
		return string(out)
	}
	for _, p := range m.choosePassages(words) {
		start := len(out)
		quote(words[p.from].from, words[p.to-1].to, words[p.from:p.to])
		out = append(out[:start], bytes.Join(bytes.Fields(out[start:]), []byte(" "))...)
		write(m.separator)
	}
	return string(out)
}

// passage is a range of the words of a text.
type passage struct{ from, to, matches int }

// choosePassages returns those passages that have the most matches, in the order of the text. A
// text without matches has one passage, at its beginning.
func (m *markup) choosePassages(words []textWord) (list []passage) {
	for i, w := range words {
		switch last := len(list) - 1; {
		case !w.matches:
		case last >= 0 && i-list[last].from < m.passageWords:
			list[last].to, list[last].matches = i+1, list[last].matches+1
		default:
			list = append(list, passage{i, i + 1, 1})
		}
	}
	if len(list) == 0 {
		return []passage{{to: min(m.passageWords, len(words))}}
	}
	slices.SortStableFunc(list, func(a, b passage) int { return cmp.Compare(b.matches, a.matches) })
	list = list[:min(len(list), m.passages)]
	slices.SortFunc(list, func(a, b passage) int { return cmp.Compare(a.from, b.from) })
	for i := range list { // add context on both sides, up to the neighbors
		p := &list[i]
		lowest := 0
		highest := len(words)
		if i > 0 {
			lowest = list[i-1].to
		}
		if i+1 < len(list) {
			highest = list[i+1].from
		}
		p.from = max(p.from-(m.passageWords-(p.to-p.from))/2, lowest)
		p.to = min(p.from+m.passageWords, highest)
		p.from = max(p.to-m.passageWords, lowest)
	}
	return list
}
