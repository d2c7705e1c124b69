package console

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// formatDuration formats a duration by its two largest units, down to seconds.
func formatDuration(d time.Duration) string {
	s := int64(d / time.Second)
	switch {
	case s >= 86400:
		return fmt.Sprintf("%d d %d h", s/86400, s%86400/3600)
	case s >= 3600:
		return fmt.Sprintf("%d h %d min", s/3600, s%3600/60)
	case s >= 60:
		return fmt.Sprintf("%d min %d s", s/60, s%60)
	}
	return fmt.Sprintf("%d s", s)
}

// formatLatency formats a duration in milliseconds, with more decimals the shorter it is. From one
// second on it uses seconds.
func formatLatency(d time.Duration) string {
	if d >= time.Second {
		return strconv.FormatFloat(d.Round(100*time.Millisecond).Seconds(), 'f', -1, 64) + " s"
	}
	ms := float64(d) / float64(time.Millisecond)
	digits := 0
	if ms < 10 {
		digits = 1
	}
	if ms < 0.1 {
		digits = 2
	}
	return strconv.FormatFloat(ms, 'f', digits, 64) + " ms"
}

// groupDigits puts a narrow space between each three digits of a long number.
func groupDigits(digits string) string {
	if len(digits) < 4 {
		return digits
	}
	var b strings.Builder
	for i, r := range digits {
		if i > 0 && (len(digits)-i)%3 == 0 {
			b.WriteRune('\u202f')
		}
		b.WriteRune(r)
	}
	return b.String()
}

// printable escapes invisible characters in a name, and the backtick, which marks code in the
// page's sentences.
func printable(text string) string {
	hidden := func(r rune) bool { return !unicode.IsPrint(r) || r == '`' }
	if strings.IndexFunc(text, hidden) < 0 {
		return text
	}
	var b strings.Builder
	for _, r := range text {
		if hidden(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
