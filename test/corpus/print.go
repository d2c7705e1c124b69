package corpus

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/resp/words"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// Print returns the reply as redis-cli prints it on a terminal.
func Print(r wire.Reply) string { return printIndented(r, "") }

// printIndented begins the lines after the first with prefix.
func printIndented(r wire.Reply, prefix string) string {
	if r.Nil {
		return "(nil)"
	}
	switch r.Kind {
	case '-':
		return "(error) " + r.Text
	case ':':
		return "(integer) " + r.Text
	case ',':
		return "(double) " + r.Text
	case '#':
		return map[string]string{"t": "(true)", "f": "(false)"}[r.Text]
	case '$':
		return words.Quote(r.Text)
	case '=':
		return r.Text[len("txt:"):]
	case '*', '~', '>', '%':
		return printList(r, prefix)
	}
	return r.Text
}

func printList(r wire.Reply, prefix string) string {
	count, sep, empty := len(r.Elems), ")", "(empty array)"
	switch r.Kind {
	case '~':
		sep, empty = "~", "(empty set)"
	case '%':
		count, sep, empty = count/2, "#", "(empty hash)"
	case '>':
		empty = "(empty push)"
	}
	if count == 0 {
		return empty
	}
	width := len(strconv.Itoa(count))
	deeper := prefix + strings.Repeat(" ", width+2)
	var b strings.Builder
	for i := range count {
		if i > 0 {
			b.WriteString("\n" + prefix)
		}
		fmt.Fprintf(&b, "%*d%s ", width, i+1, sep)
		if r.Kind == '%' {
			b.WriteString(printIndented(r.Elems[2*i], deeper) + " => " + printIndented(r.Elems[2*i+1], deeper))
			continue
		}
		b.WriteString(printIndented(r.Elems[i], deeper))
	}
	return b.String()
}
