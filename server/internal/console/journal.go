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

// LogLine is a line of the node's log, with the number of its occurrences.
type LogLine struct {
	Level string `json:"level"`
	Text  string `json:"text"`
	Attrs string `json:"attrs"`
	Count int    `json:"count"`
	First int64  `json:"first"` // milliseconds since 1970
	Last  int64  `json:"last"`
}

// RecentLogLines stores the newest lines of a log. A repeated line is stored once; otherwise the
// messages about a lost member would push out all others within minutes.
type RecentLogLines struct {
	mu    sync.Mutex
	lines []LogLine // oldest first, by Last
}

// Newest returns the lines, newest first.
func (r *RecentLogLines) Newest() []LogLine {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := slices.Clone(r.lines)
	slices.Reverse(list)
	return list
}

func (r *RecentLogLines) add(l LogLine) {
	r.mu.Lock()
	defer r.mu.Unlock()
	at := slices.IndexFunc(r.lines, func(old LogLine) bool { return old.Text == l.Text && old.Attrs == l.Attrs && old.Level == l.Level })
	switch {
	case at >= 0:
		l.First, l.Count = r.lines[at].First, r.lines[at].Count+1
		r.lines = slices.Delete(r.lines, at, at+1)
	case len(r.lines) == journalMax:
		r.lines = slices.Delete(r.lines, 0, 1)
	}
	r.lines = append(r.lines, l)
}

// Handler returns a handler that adds records to the journal and passes them on to next.
func (r *RecentLogLines) Handler(next slog.Handler) slog.Handler {
	return &recentLogHandler{journal: r, Handler: next}
}

type recentLogHandler struct {
	slog.Handler
	journal        *RecentLogLines
	formattedAttrs string // of WithAttrs
	attrGroup      string
}

func (h *recentLogHandler) Handle(ctx context.Context, r slog.Record) error {
	var b strings.Builder
	b.WriteString(h.formattedAttrs)
	r.Attrs(func(a slog.Attr) bool {
		writeAttr(&b, h.attrGroup, a)
		return b.Len() < lineMax
	})
	at := r.Time.UnixMilli()
	if r.Time.IsZero() {
		at = time.Now().UnixMilli()
	}
	h.journal.add(LogLine{Level: r.Level.String(), Text: truncate(r.Message), Attrs: truncate(strings.TrimSpace(b.String())), Count: 1,
		First: at, Last: at})
	return h.Handler.Handle(ctx, r)
}

func (h *recentLogHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	var b strings.Builder
	b.WriteString(h.formattedAttrs)
	for _, a := range attrs {
		writeAttr(&b, h.attrGroup, a)
	}
	return &recentLogHandler{h.Handler.WithAttrs(attrs), h.journal, b.String(), h.attrGroup}
}

func (h *recentLogHandler) WithGroup(name string) slog.Handler {
	return &recentLogHandler{h.Handler.WithGroup(name), h.journal, h.formattedAttrs, h.attrGroup + name + "."}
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
