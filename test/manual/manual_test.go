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
	"github.com/redoubt-db/redoubt/test/process"
)

var program string

func TestMain(m *testing.M) { os.Exit(process.BuildAndRun(m, &program)) }

// notRun lists the examples that this package does not run, by patterns for the page and for the
// beginning of the example. The reason names the test that covers them, if there is one.
var notRun = []struct{ page, example, reason string }{
	{"README|install|tutorial", `make (build|test|package)$`, "builds or tests this source tree"},
	{"README|install", `sudo dpkg -i`, "needs root; test/dist/cluster.sh installs the package"},
	{"install", `go install`, "downloads the published module"},
	{"install|kubernetes", `docker (build|push)`, "needs a container engine and a registry"},
	{"kubernetes", `kubectl |helm |auth:|backup:`, "needs Kubernetes; make helm installs the chart with such values"},
	{"kubernetes", `apiVersion: cert-manager`, "needs cert-manager"},
	{"etcd", `kube-apiserver`, "needs Kubernetes; TestKubernetesMoves runs the API server"},
	{"etcd", `etcd3:`, "a part of Patroni's configuration; TestPatroni runs its client"},
	{"backups", `AWS_`, "placeholders for credentials; make s3 uses a real bucket"},
	{"backups", `age-keygen`, "another project's program; the step age-key uses its library"},
	{"monitoring", `go tool pprof`, "compiles pprof first; TestProfiles fetches profiles"},
	{"monitoring", `ssh -L`, "needs an SSH server"},
	{"recovery", `level=WARN|redoubt recover .* --skip-entry`, "needs an entry that hangs; TestWayOut follows the page"},
	{"revisions", `import itertools`, "TestProgramOfThePage runs it"},
	{"search", `from redisvl`, "needs an embedding model; make frameworks tests SemanticCache"},
	{"search", `FT\.(CREATE|HYBRID) index `, "syntax, not a command"},
	{"from-redis", `WARN Skipped`, "a log line that needs a Redis with the search module"},
	{"tutorial", `(python3|go run|npm|node) .*examples/|request \d+:`, "TestExamples runs the clients and checks their output"},
	{"tutorial", `INCREMENT =|# After TIMEOUT|def main`, "TestQuotes compares them with the client's source"},
}

func TestManuals(t *testing.T) {
	examples := readManuals(t)
	t.Logf("found %s", count(examples))
	for _, n := range notRun {
		pattern := regexp.MustCompile(`^(` + n.page + `)\.md (` + n.example + `)`)
		before := len(examples)
		examples = slices.DeleteFunc(examples, func(e *example) bool { return pattern.MatchString(e.page + " " + e.text) })
		if len(examples) == before {
			t.Errorf("notRun: no example matches %s (%s)", pattern, n.reason)
		}
	}
	t.Logf("running %s", count(examples))
	attachSetup(t, examples)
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

func count(examples []*example) string {
	blocks := map[string]bool{}
	kinds := map[kind]int{}
	for _, e := range examples {
		blocks[fmt.Sprint(e.page, e.line)] = true
		kinds[e.kind]++
	}
	return fmt.Sprintf("%d examples in %d blocks, with %d requests and %d shell commands",
		len(examples), len(blocks), kinds[request], kinds[shell])
}

// options say how one example runs. Each is set by the step of the same name in setup.txt.
type options struct {
	retry, varies, background bool
	expect, save              string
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
	case "age-key":
		s.writeAgeKey()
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
	case e.kind == request:
		return s.request(text)
	case e.kind == shell:
		return s.shell(text, o.background)
	case e.kind == configuration:
		s.write("etc/redoubt.conf", s.localize(text))
		_, _, err := conf.Load([]string{"-"}, strings.NewReader(text))
		return "", err
	}
	return "", errors.New("this block cannot run: check it in testdata/setup.txt, or add it to notRun")
}

// number is an ID, or a number with its unit.
var number = regexp.MustCompile(`\b[0-9a-f]{16}\b|\d[\d.]*( ?([kKMG]?B|[KMG]|m?s|bytes)\b)?`)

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
	got = normalize(got)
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
	} {
		if matches(c.want, c.got, c.ignoreNumbers) != c.match {
			t.Errorf("matches(%q, %q, %t) = %t", c.want, c.got, c.ignoreNumbers, !c.match)
		}
	}
}
