package release

import (
	_ "embed"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/resp/words"
)

//go:embed cases.txt
var cases string

//go:embed store.lua
var store string

// Case is a list of commands that starts from an empty database. cases.txt describes the syntax.
type Case struct {
	Name         string
	SemanticsMin uint64 // the lowest semantics version at which the case runs
	Lines        [][]string
}

// Cases returns the cases of cases.txt.
func Cases() ([]Case, error) { return Parse(cases) }

// Parse reads cases in the syntax of cases.txt.
func Parse(text string) (list []Case, err error) {
	for i, line := range strings.Split(text, "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		if name, ok := strings.CutPrefix(line, "== "); ok {
			name, version, _ := strings.Cut(name, " since ")
			semanticsMin, _ := strconv.ParseUint(version, 10, 64) // 0 without one
			list = append(list, Case{Name: name, SemanticsMin: semanticsMin})
			continue
		}
		split, ok := words.Append(nil, []byte(line))
		if !ok || len(split) == 0 || len(list) == 0 {
			return nil, fmt.Errorf("line %d has no command of a case: %s", i+1, line)
		}
		var args []string
		for _, word := range split {
			args = append(args, expand(string(word))...)
		}
		c := &list[len(list)-1]
		if args[0] != "@each" {
			c.Lines = append(c.Lines, args)
			continue
		}
		end := slices.Index(args, ":")
		if end < 0 || end == len(args)-1 {
			return nil, fmt.Errorf("line %d needs a colon and a command: %s", i+1, line)
		}
		for _, value := range args[1:end] {
			c.Lines = append(c.Lines, substitute(args[end+1:], value))
		}
	}
	return list, nil
}

var (
	rangeWord  = regexp.MustCompile(`^(\w*)\{(\d+)\.\.(\d+)(?:\.\.([1-9]\d*))?\}$`)
	repeatWord = regexp.MustCompile(`^\{(\w+)\*(\d+)\}$`)
)

// expand returns the arguments that a word stands for.
func expand(word string) (list []string) {
	number := func(digits string) int {
		n, _ := strconv.Atoi(digits) // 0 if the step is left out
		return n
	}
	if m := repeatWord.FindStringSubmatch(word); m != nil {
		return []string{strings.Repeat(m[1], number(m[2]))}
	}
	m := rangeWord.FindStringSubmatch(word)
	if m == nil {
		return []string{word}
	}
	for i := number(m[2]); i <= number(m[3]); i += max(number(m[4]), 1) {
		list = append(list, m[1]+strconv.Itoa(i))
	}
	return list
}

// substitute returns a copy of args with value in place of each argument "%".
func substitute(args []string, value string) []string {
	args = slices.Clone(args)
	for i := range args {
		if args[i] == "%" {
			args[i] = value
		}
	}
	return args
}

// Mode says how the script of Stored calls a command.
type Mode string

// The modes. Variants calls the command many times with a wrong argument or key, and then as it is.
const (
	RESP2    Mode = "2"
	RESP3    Mode = "3"
	Variants Mode = "variants"
)

// The script of Stored appends one item for each call to this list, in this database.
const (
	RepliesKey      = "replies"
	RepliesDatabase = "15"
)

// Stored returns an EVAL that calls a command and stores its reply, so that a different reply makes
// a different state.
func Stored(mode Mode, args []string) []string {
	if IsHelp(args) {
		return slices.Concat([]string{"EVAL", "redis.pcall(unpack(ARGV))", "0"}, args)
	}
	return slices.Concat([]string{"EVAL", store, "0", string(mode)}, args)
}

// IsHelp reports whether a command is a HELP subcommand. Its reply and its cost are not compared:
// it is documentation, which each version words for itself. See CHANGELOG.md.
func IsHelp(args []string) bool { return len(args) == 2 && strings.EqualFold(args[1], "HELP") }
