package console

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
)

// journalMax is the number of distinct log lines in the journal, and lineMax the length of each.
const (
	journalMax = 200
	lineMax    = 2000
)

// Line is a line of the node's log, with the number of its occurrences.
type Line struct {
	Level string `json:"level"`
	Text  string `json:"text"`
	Attrs string `json:"attrs"`
	Count int    `json:"count"`
	First int64  `json:"first"` // milliseconds since 1970
	Last  int64  `json:"last"`
}

// Journal stores the newest lines of a log. A repeated line is stored once; otherwise the messages
// about a lost member would push out all others within minutes.
type Journal struct {
	mu    sync.Mutex
	lines []Line // oldest first, by Last
}

// Newest returns the lines, newest first.
func (j *Journal) Newest() []Line {
	j.mu.Lock()
	defer j.mu.Unlock()
	list := slices.Clone(j.lines)
	slices.Reverse(list)
	return list
}

func (j *Journal) add(l Line) {
	j.mu.Lock()
	defer j.mu.Unlock()
	at := slices.IndexFunc(j.lines, func(old Line) bool { return old.Text == l.Text && old.Attrs == l.Attrs && old.Level == l.Level })
	switch {
	case at >= 0:
		l.First, l.Count = j.lines[at].First, j.lines[at].Count+1
		j.lines = slices.Delete(j.lines, at, at+1)
	case len(j.lines) == journalMax:
		j.lines = slices.Delete(j.lines, 0, 1)
	}
	j.lines = append(j.lines, l)
}

// Handler returns a handler that adds records to the journal and passes them on to next.
func (j *Journal) Handler(next slog.Handler) slog.Handler {
	return &journalHandler{journal: j, Handler: next}
}

type journalHandler struct {
	slog.Handler
	journal *Journal
	attrs   string // of WithAttrs
	group   string
}

func (h *journalHandler) Handle(ctx context.Context, r slog.Record) error {
	var b strings.Builder
	b.WriteString(h.attrs)
	r.Attrs(func(a slog.Attr) bool {
		writeAttr(&b, h.group, a)
		return b.Len() < lineMax
	})
	at := r.Time.UnixMilli()
	if r.Time.IsZero() {
		at = time.Now().UnixMilli()
	}
	h.journal.add(Line{Level: r.Level.String(), Text: truncate(r.Message), Attrs: truncate(strings.TrimSpace(b.String())), Count: 1,
		First: at, Last: at})
	return h.Handler.Handle(ctx, r)
}

func (h *journalHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	var b strings.Builder
	b.WriteString(h.attrs)
	for _, a := range attrs {
		writeAttr(&b, h.group, a)
	}
	return &journalHandler{h.Handler.WithAttrs(attrs), h.journal, b.String(), h.group}
}

func (h *journalHandler) WithGroup(name string) slog.Handler {
	return &journalHandler{h.Handler.WithGroup(name), h.journal, h.attrs, h.group + name + "."}
}

func writeAttr(b *strings.Builder, group string, a slog.Attr) {
	b.WriteString(" " + group + a.Key + "=" + a.Value.Resolve().String())
}

// truncate shortens a line that would fill the page.
func truncate(s string) string {
	if len(s) <= lineMax {
		return s
	}
	return s[:runeEnd(s, lineMax)] + "..."
}
