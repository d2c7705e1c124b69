package differential

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// laterDifferences are those to Redis 7.4, Redis 8 and Valkey 9. Most are changes of theirs since
// Redis 7.0, whose replies clients still get here.
var laterDifferences = []difference{
	{of: later, row: "the last digits of a score", why: "those of 16 digits or more are compared as numbers", covers: sameLongNumbers},
	{of: redis8 | valkey9, row: "the notation of coordinates, and of ZSCAN in a large sorted set", why: "they are compared as numbers",
		covers: func(args []string, want, got wire.Reply) bool {
			return strings.HasPrefix(strings.ToUpper(args[0]), "GEO") && sameNumbers(args, want, got)
		}},
	{of: later, row: "OBJECT ENCODING", why: "it depends on earlier sizes there, and is not compared",
		covers: func(args []string, want, got wire.Reply) bool {
			return named(args, "OBJECT") && has(args, "ENCODING") && shape.same(want, got)
		}},
	{of: later, row: "fields of XINFO", why: "those that differ are left out", covers: func(args []string, want, got wire.Reply) bool {
		return named(args, "XINFO") && canon(commonInfo(want)) == canon(commonInfo(got))
	}},
	{of: later, row: "the wording of errors and of HELP", why: "the errors of reworded may differ, and so may all help",
		covers: isReworded},
	{of: later, row: "numbers that later versions refuse", why: "an error there may be a result here, or the command is not sent",
		covers: func(args []string, want, got wire.Reply) bool {
			return want.Text == "ERR invalid cursor" && has(args, "", "-1") || strings.HasPrefix(want.Text, "ERR unknown type name") ||
				named(args, "BITCOUNT", "BITPOS") && strings.HasPrefix(want.Text, "ERR ") && (got.Err() != nil || got.Int <= 0)
		},
		avoids: func(args []string) bool {
			return named(args, "XSETID") || hasScores(args) && slices.ContainsFunc(args, oddNumber.MatchString) ||
				named(args, "LSET", "LINDEX", "LPOS", "LREM") && has(args, "-9223372036854775808", "9223372036854775807") ||
				named(args, "EVAL") && slices.ContainsFunc(args, oddIndex.MatchString)
		}},
	{of: later, row: "the key flags of SINTERSTORE", why: "they are not compared", covers: func(args []string, _, _ wire.Reply) bool {
		return named(args, "COMMAND") && has(args, "GETKEYSANDFLAGS") && has(args, "SINTERSTORE")
	}},
	{of: later, row: "a cursor after a space", why: "it is an error here", covers: func(args []string, _, got wire.Reply) bool {
		return got.Text == "ERR invalid cursor" && has(args, " 1")
	}},
	{of: later, row: "a negative offset of LIMIT", why: "it is not sent", avoids: func(args []string) bool {
		return hasScores(args) && strings.Contains(strings.ToUpper(strings.Join(args, " ")), " LIMIT -")
	}},
	{of: later, row: "a client that waits for several keys, when one request fills more of them", why: "clients wait for one key"},
	{of: later, row: "PUBLISH to a channel that the same client subscribes to", why: "the order of reply and message is not compared",
		covers: func(args []string, want, got wire.Reply) bool {
			return named(args, "PUBLISH", "SPUBLISH") && want.Kind == '$' &&
				slices.Equal(sorted(strings.Split(want.Text, "\n")), sorted(strings.Split(got.Text, "\n")))
		}},
	{of: redis74, row: "RESTORE with a time to live that overflows", why: "it is not sent", avoids: func(args []string) bool {
		return named(args, "RESTORE") && len(args) > 2 && within(args[2], 1<<62, math.MaxInt64)
	}},
	{of: redis74 | redis8, row: "a wrong password in a pipeline", why: "AUTH is not sent", avoids: func(args []string) bool {
		return has(args, "AUTH")
	}},
	{of: redis8, row: "options of streams that Redis 8 refuses", why: "no option is sent twice", avoids: func(args []string) bool {
		return named(args, "XCFGSET") && len(args) > 6
	}},
	{of: valkey9, row: "filters of CLIENT LIST and CLIENT KILL", why: "they are not sent", avoids: func(args []string) bool {
		return named(args, "CLIENT") && has(args, "LIST", "KILL", "UNBLOCK") && len(args) > 3
	}},
	{of: valkey9, row: "SORT of empty strings as numbers", why: "it is an error there; nothing is stored without ALPHA",
		covers: func(args []string, want, _ wire.Reply) bool {
			return named(args, "SORT", "SORT_RO") && strings.HasPrefix(want.Text, "ERR One or more scores")
		},
		avoids: func(args []string) bool { return named(args, "SORT") && has(args, "STORE") && !has(args, "ALPHA") }},
	{of: valkey9, row: "a deadline in the past", why: "the event del is not compared, and no value or field is given such a deadline",
		avoids: setsElapsedDeadline},
	{of: valkey9, row: "BITCOUNT with a start and no end", why: "it is an error here", covers: func(args []string, _, got wire.Reply) bool {
		return named(args, "BITCOUNT") && len(args) == 3 && got.Text == "ERR syntax error"
	}},
	{of: valkey9, row: "GETEX of a missing key with a wrong time", why: "it is an error there", covers: func(
		args []string, want, got wire.Reply,
	) bool {
		return named(args, "GETEX") && strings.HasPrefix(want.Text, "ERR ") && (got.Nil || strings.HasPrefix(got.Text, "WRONGTYPE"))
	}},
	{of: valkey9, row: "MULTI or WATCH inside MULTI", why: "they are not sent"},
	{of: valkey9, row: "events of MSETEX", why: "it is sent without a time", avoids: func(args []string) bool {
		return named(args, "MSETEX") && has(args, "EX")
	}},
	{of: valkey9, row: "deadlines of hash fields",
		why: "errors and key flags may differ, dumps are refused there, and very distant times are not sent",
		covers: func(args []string, want, got wire.Reply) bool {
			return has(args, "FIELDS") && (want.Err() != nil && got.Err() != nil || named(args, "COMMAND")) || named(args, "DUMP") &&
				strings.HasPrefix(want.Text, "ERR DUMP payload version")
		},
		avoids: func(args []string) bool {
			return named(args, "HEXPIRE", "HPEXPIREAT", "HGETEX", "HSETEX") && slices.ContainsFunc(args, func(a string) bool {
				n, err := strconv.ParseInt(a, 10, 64)
				return err == nil && (n == math.MinInt64 || n >= 1<<46)
			})
		}},
}

var (
	oddNumber     = regexp.MustCompile(`^\(?( |0x)`)
	oddIndex      = regexp.MustCompile(`"L(INDEX|REM)".*922337203685477580`)
	otherNotation = regexp.MustCompile(`(?i)\d{18}|\de\+?\d\d|, -0\b|, -?\d+\.\d|score|zincrby|zpop`)
)

// reworded has the beginnings of errors of later versions, where the error here has other words.
var reworded = []string{
	"ERR timeout is out of range", "ERR Invalid number of arguments specified for command", "ERR unknown command", "ERR Unbalanced 'xread",
	"ERR CONFIG SET failed (possibly related to argument 'maxmemory-policy')", "ERR member ",
	"ERR Client names cannot", "ERR Syntax error in HELLO", "ERR Invalid command specified",
	"ERR The + ID is meaningless", "ERR The command has no key arguments", "ERR syntax error, XTRIM must be called",
}

func isReworded(args []string, want, got wire.Reply) bool {
	if len(args) == 2 && has(args, "HELP") {
		return shape.same(want, got)
	}
	return want.Err() != nil && got.Err() != nil && slices.ContainsFunc(reworded, func(s string) bool {
		return strings.HasPrefix(want.Text, s)
	})
}

func setsElapsedDeadline(args []string) bool {
	for i := 2; i < len(args); i++ {
		isTime := has(args[i-1:i], "EXAT", "PXAT") || i == 2 && named(args, "HPEXPIREAT")
		isSpan := has(args, "FIELDS") && (has(args[i-1:i], "EX") || i == 2 && named(args, "HEXPIRE"))
		now := time.Now().UnixMilli()
		if has(args[i-1:i], "EXAT") {
			now /= 1000
		}
		if isTime && within(args[i], 0, now) || isSpan && within(args[i], 0, 0) {
			return true
		}
	}
	return false
}

// commonInfo is a reply of XINFO without the fields that the versions count differently, or that
// only some have.
func commonInfo(r wire.Reply) wire.Reply {
	elems := r.Elems
	r.Elems = nil
	for i := 0; i < len(elems); i++ {
		if name, _, _ := strings.Cut(elems[i].Text, "-"); slices.Contains([]string{"lag", "radix", "idmp", "pids", "iids"}, name) ||
			elems[i].Text == "entries-read" {
			i++
		} else {
			r.Elems = append(r.Elems, commonInfo(elems[i]))
		}
	}
	return r
}

// sameNumbers reports whether the replies to a command on sorted sets differ only in how numbers
// are formatted.
func sameNumbers(args []string, want, got wire.Reply) bool {
	return hasScores(args) && canon(asNumbers(want)) == canon(asNumbers(got))
}

// sameLongNumbers reports whether replies differ only in numbers to which the other server has
// given so many digits that the last one is not determined.
func sameLongNumbers(args []string, want, got wire.Reply) bool {
	return want.Kind == got.Kind && want.Nil == got.Nil &&
		(want.Text == got.Text || len(want.Text) >= max(16, len(got.Text)) && sameNumbers(args, want, got)) &&
		slices.EqualFunc(want.Elems, got.Elems, func(w, g wire.Reply) bool { return sameLongNumbers(args, w, g) })
}

func hasScores(args []string) bool {
	name := strings.TrimPrefix(strings.ToUpper(args[0]), "B")
	return strings.HasPrefix(name, "Z") || strings.HasPrefix(name, "GEO")
}

// asNumbers is the reply with all numbers in one notation.
func asNumbers(r wire.Reply) wire.Reply {
	if n, err := strconv.ParseFloat(r.Text, 64); err == nil && r.Kind != ':' {
		r.Text = strconv.FormatFloat(n+0, 'g', -1, 64)
	}
	r.Elems = slices.Clone(r.Elems)
	for i, e := range r.Elems {
		r.Elems[i] = asNumbers(e)
	}
	return r
}
