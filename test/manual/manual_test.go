package manual

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

var program string

func TestMain(m *testing.M) { os.Exit(process.BuildAndRun(m, &program)) }

func TestManuals(t *testing.T) {
	examples := readManuals(t)
	attachSetup(t, examples)
	examples = slices.DeleteFunc(examples, func(e *example) bool { return !runsHere(e) })
	for len(examples) > 0 {
		first := examples[0]
		n := 1
		for n < len(examples) && examples[n].page == first.page && !examples[n].startsSandbox {
			n++
		}
		scenario := examples[:n]
		examples = examples[n:]
		t.Run(fmt.Sprintf("%s:%d", first.page, first.line), func(t *testing.T) {
			t.Parallel()
			s := newSandbox(t)
			if !first.startsSandbox {
				must(t, s.step("$ redoubt"))
			}
			for _, e := range scenario {
				if err := s.run(e); err != nil {
					t.Fatalf("%s:%d: %s\n%v", e.page, e.line, e.text, err)
				}
			}
		})
	}
}

// attachSetup gives each example its steps from setup.txt, which describes its own format.
func attachSetup(t *testing.T, examples []*example) {
	var page string
	var position int
	var steps *[]string
	for line := range strings.SplitSeq(comment.ReplaceAllString(readFile(t, "testdata/setup.txt"), ""), "\n") {
		switch verb, text, _ := strings.Cut(line, " "); verb {
		case "":
			if text != "" {
				*steps = append(*steps, strings.TrimSpace(text))
			}
		case "page":
			page = text
			position = 0
		case "start", "before", "after":
			i := slices.IndexFunc(examples[position:], func(e *example) bool { return e.page == page && strings.Contains(e.text, text) })
			if i < 0 {
				t.Fatalf("setup.txt: %s has no further example with %q", page, text)
			}
			position += i
			e := examples[position]
			e.startsSandbox = e.startsSandbox || verb == "start"
			steps = &e.before
			if verb == "after" {
				steps = &e.after
				position++
			}
		default:
			t.Fatalf("setup.txt: unknown line %q", line)
		}
	}
}

// options say how one example runs. Each is set by the step of the same name in setup.txt.
type options struct {
	retry, varies, background, logged bool
	expect, save                      string
}

// run runs an example with its steps.
func (s *sandbox) run(e *example) error {
	var o options
	for _, step := range e.before {
		switch verb, text, _ := strings.Cut(step, " "); verb {
		case "retry":
			o.retry = true
		case "varies":
			o.varies = true
		case "background":
			o.background = true
		case "logged":
			o.logged = true
		case "expect":
			o.expect = text
		case "save":
			o.save = text
		default:
			if err := s.step(step); err != nil {
				return fmt.Errorf("before it, %s: %w", step, err)
			}
		}
	}
	if err := s.check(e, o); err != nil {
		return err
	}
	for _, step := range e.after {
		if err := s.step(step); err != nil {
			return fmt.Errorf("after it, %s: %w", step, err)
		}
	}
	return nil
}

func (s *sandbox) step(step string) error {
	switch verb, text, _ := strings.Cut(step, " "); verb {
	case ">":
		return s.check(&example{kind: request, text: text}, options{})
	case "$", "until", "launch":
		return s.check(&example{kind: shell, text: text}, options{retry: verb == "until", background: verb == "launch"})
	case "group":
		network, args, _ := strings.Cut(text, ".x")
		return s.startGroup(network, args)
	case "replace":
		old, value, _ := strings.Cut(text, " => ")
		value, err := s.shell(`printf %s "`+value+`"`, false)
		s.replacements = append(s.replacements, old, value)
		return err
	case "stop":
		last := s.servers[len(s.servers)-1]
		s.servers = s.servers[:len(s.servers)-1]
		return last.Stop(timeout)
	case "certificates":
		s.writeCertificates()
	case "interrupt":
		s.interrupts[len(s.interrupts)-1]()
		s.interrupts = s.interrupts[:len(s.interrupts)-1]
	case "ssh-server":
		s.serveSSH()
	default:
		return errors.New("unknown step")
	}
	return nil
}

// startGroup starts the first three machines of a network such as 10.0.0, and waits until all vote.
func (s *sandbox) startGroup(network, args string) error {
	args += " --election-timeout 3000" // so that a busy machine does not raise SLOWLINK
	for _, step := range []string{
		"$ redoubt --port NET.1 --dir NET.1" + args,
		"$ redoubt --port NET.2 --dir NET.2 --join NET.1:6379" + args,
		"$ redoubt --port NET.3 --dir NET.3 --join NET.1:6379" + args,
		"until redoubt status --from NET.1:6379 | grep '3 of 3 voters answer'",
	} {
		if err := s.step(strings.ReplaceAll(step, "NET", network)); err != nil {
			return err
		}
	}
	return nil
}

// check executes an example, and compares its output.
func (s *sandbox) check(e *example, o options) error {
	attempt := func() error {
		got, err := s.execute(e, o)
		switch {
		case o.expect != "":
			if !regexp.MustCompile(o.expect).MatchString(got) {
				return errors.Join(err, fmt.Errorf("got\n%s\nwant a match of %s", got, o.expect))
			}
		case err != nil:
			return fmt.Errorf("%w\n%s", err, got)
		case !matches(s.localize(e.want), got, o.varies):
			return fmt.Errorf("got\n%s\nwant\n%s", got, s.localize(e.want))
		}
		return nil
	}
	err := attempt()
	if err == nil || !o.retry {
		return err
	}
	pace := time.Tick(retryInterval)
	return process.Until(timeout, func() error {
		<-pace
		return attempt()
	})
}

func (s *sandbox) execute(e *example, o options) (output string, err error) {
	text := strings.NewReplacer(s.replacements...).Replace(e.text)
	switch {
	case o.save != "":
		s.write(o.save, s.localize(text))
		return "", nil
	case o.logged:
		return "", s.findInLog(s.localize(text), o.varies)
	case e.kind == request:
		return s.request(text)
	case e.kind == shell:
		return s.shell(text, o.background)
	case e.kind == configuration:
		s.write("etc/redoubt/redoubt.conf", s.localize(text))
		_, _, err := conf.Load([]string{"-"}, strings.NewReader(text))
		return "", err
	}
	return "", errors.New("this block cannot run: check it in testdata/setup.txt, or add it to exceptions")
}

// findInLog returns an error unless the background processes have printed each line of a text.
func (s *sandbox) findInLog(text string, ignoreNumbers bool) error {
	log := strings.Split(readFile(s.t, s.dir+"/log"), "\n")
	for want := range strings.Lines(text) {
		if want != "...\n" && !slices.ContainsFunc(log, func(got string) bool { return matches(want, got, ignoreNumbers) }) {
			return fmt.Errorf("the log lacks %q", want)
		}
	}
	return nil
}

// number is an ID, or a number with its unit.
var number = regexp.MustCompile(`\b[0-9a-f]{16}\b|\d[\d.]*( ?([kKMG]?B|[KMG]|m?s|bytes)\b)?`)

// progressLine is what a tool prints meanwhile if it takes more than two seconds.
var progressLine = regexp.MustCompile(`(?m)^[a-z].* \((\d+m)?\d+s\)\n`)

// matches reports whether got is the output that a page shows. If the page shows none, everything
// but an error reply matches.
func matches(want, got string, ignoreNumbers bool) bool {
	normalize := func(text string) string {
		if ignoreNumbers {
			text = number.ReplaceAllString(text, "N")
		}
		return strings.Join(strings.Fields(text), " ")
	}
	want = normalize(want)
	got = normalize(progressLine.ReplaceAllString(got, ""))
	if prefix, isPartial := strings.CutSuffix(want, " ..."); isPartial || want == "" {
		return strings.HasPrefix(got, prefix) && !strings.Contains(got, "(error)")
	}
	return got == want
}

func TestMatches(t *testing.T) {
	for _, c := range []struct {
		want, got            string
		ignoreNumbers, match bool
	}{
		{"", "OK", false, true},
		{"", "1) (error) ERR", false, false},
		{"1) a  2) b", "1) a\n2) b\n", false, true},
		{"1) a", "1) a\n2) b", false, false},
		{"1) a\n...", "1) a\n2) b", false, true},
		{"1) a\n...", "1) b", false, false},
		{"lag 400ms", "lag 1.2s", false, false},
		{"lag 400ms", "lag 1.2s", true, true},
		{"lag 400ms", "age 400ms", true, false},
		{"Restored", "loading the restored data (2s)\nRestored\n", false, true},
		{"Restored", "loading has failed\nRestored\n", false, false},
	} {
		if matches(c.want, c.got, c.ignoreNumbers) != c.match {
			t.Errorf("matches(%q, %q, %t) = %t", c.want, c.got, c.ignoreNumbers, !c.match)
		}
	}
}
