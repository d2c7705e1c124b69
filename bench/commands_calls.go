package main

import (
	_ "embed"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/command"
)

// This file turns the lines of commands.txt, which describes their syntax, into commands.

//go:embed commands.txt
var commandsText string

var fixtureName = regexp.MustCompile(`@\w+`)

// callLine is a line of commands.txt.
type callLine struct{ call, before, after string }

func parseCallLine(text string) (l callLine) {
	text, l.after, _ = strings.Cut(text, " | after ")
	l.call, l.before, _ = strings.Cut(text, " | before ")
	return l
}

func (l callLine) fixtures() []string { return fixtureName.FindAllString(l.call+" "+l.before, -1) }

// takesMany reports whether one command of this text handles any number of elements.
func takesMany(text string) bool {
	return strings.Contains(text, "[ ") || strings.Contains(text, "<n>")
}

// callList is commands.txt.
type callList struct {
	table      *command.Table
	fixtures   map[string]callLine
	paragraphs [][]callLine
}

func parseCallList(text string) callList {
	list := callList{table: command.NewTable(command.Families()...), fixtures: map[string]callLine{}}
	for paragraph := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		var lines []callLine
		for line := range strings.SplitSeq(paragraph, "\n") {
			if name, fill, _ := strings.Cut(line, " = "); line[0] == '@' {
				list.fixtures[name] = parseCallLine(fill)
			} else if line[0] != '/' {
				lines = append(lines, parseCallLine(line))
			}
		}
		list.paragraphs = append(list.paragraphs, lines)
	}
	return list
}

// spec returns the declaration of a call's last command, and its name for COMMAND INFO.
func (c callList) spec(l callLine) (*command.Spec, string) {
	args := words(l.call[strings.LastIndex(l.call, ";")+1:])
	spec := c.table.Lookup([]byte(args[0]))
	if len(spec.Subcommands) > 0 {
		return spec.Lookup([]byte(args[1])), args[0] + "|" + args[1]
	}
	return spec, args[0]
}

// missing returns the data commands of the command table that have no line.
func (c callList) missing() (names []string) {
	covered := map[string]bool{"OBJECT|FREQ": true} // with the peer's policy it is an error
	for _, l := range slices.Concat(c.paragraphs...) {
		_, name := c.spec(l)
		covered[name] = true
	}
	for _, spec := range c.table.List() {
		if !spec.IsSession() && spec.Flags&(command.Internal|command.Admin) == 0 {
			names = append(names, spec.Name)
		}
		for _, sub := range spec.Subcommands {
			if !sub.Keys.None() {
				names = append(names, spec.Name+"|"+sub.Name)
			}
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return covered[name] })
}

// callSize is the size of a call's keys, and the number of its repeated arguments.
type callSize struct{ elements, arguments int }

// expansion has the values of the placeholders for one pipeline.
type expansion struct {
	callSize
	firstNew int
	dump     string
}

// commands returns the commands of a pipeline of that many calls. A command that takes one element
// is repeated for each.
func (e expansion) commands(text string, depth int) (commands [][]string) {
	if text == "" {
		return nil
	}
	parts := strings.Split(fixtureName.ReplaceAllString(text, "${0}:"+strconv.Itoa(e.elements)), " ; ")
	for call := range depth {
		first := call*e.arguments + 1
		for _, part := range parts {
			head, rest, _ := strings.Cut(part, " [ ")
			middle, tail, _ := strings.Cut(rest, " ]")
			if start := words(head); takesMany(part) {
				args, repeated := e.appendWords(nil, start, first), words(middle)
				for i := range e.arguments {
					args = e.appendWords(args, repeated, first+i)
				}
				commands = append(commands, e.appendWords(args, words(tail), first))
			} else {
				for i := range e.arguments {
					commands = append(commands, e.appendWords(nil, start, first+i))
				}
			}
		}
	}
	return commands
}

func (e expansion) appendWords(args []string, t template, i int) []string {
	const stride, gridWidth = 7919, 300 // the stride is a prime, so <old> reaches every element
	for _, word := range t {
		replace := func(placeholder string, n int) {
			if before, after, found := strings.Cut(word, placeholder); found {
				word = before + strconv.Itoa(n) + after
			}
		}
		switch word {
		case "<dump>":
			args = append(args, e.dump)
		case "<point>":
			args = append(args, fmt.Sprint(float64(1000+i%gridWidth)/100), fmt.Sprint(float64(4000+i/gridWidth%1000)/100))
		default:
			replace("#", i)
			replace("<n>", e.arguments)
			replace("<new>", e.firstNew+i)
			replace("<old>", (e.firstNew+i)*stride%e.elements+1)
			args = append(args, strings.ReplaceAll(word, "~", " "))
		}
	}
	return args
}
