package dist

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

const (
	alertsFile    = "../../dist/monitoring/alerts.yaml"
	dashboardFile = "../../dist/monitoring/grafana.json"
)

// labels has the labels of each metric, by its name.
type labels map[string][]string

var (
	sample      = regexp.MustCompile(`(?m)^(\w+)(?:\{(.*)\})? \S+$`)
	labelName   = regexp.MustCompile(`(\w+)="(?:[^"\\]|\\.)*"`)
	quoted      = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	ranges      = regexp.MustCompile(`\[[^\]]*\]`)
	grouping    = regexp.MustCompile(`\b(?:by|on|without|ignoring) *\(([^)]*)\)`)
	selector    = regexp.MustCompile(`([a-zA-Z_]\w*) *(?:\{([^}]*)\}|(\())?`)
	matcher     = regexp.MustCompile(`(\w+) *[=!]`)
	placeholder = regexp.MustCompile(`\{\{ *(?:\$labels\.)?(\w+) *\}\}`)
	operators   = []string{"and", "or", "unless", "by", "on", "without", "ignoring"}
)

// readLabels reads the answer of /metrics. It adds the labels job and instance, and the metric up,
// as Prometheus does.
func readLabels(text string) labels {
	found := labels{"up": {"job", "instance"}}
	for _, m := range sample.FindAllStringSubmatch(text, -1) {
		names := []string{"job", "instance"}
		for _, l := range labelName.FindAllStringSubmatch(m[2], -1) {
			names = append(names, l[1])
		}
		found[m[1]] = names
	}
	return found
}

// check returns the metrics and labels of an expression that do not exist. shown is a text that
// uses labels of the result.
func (l labels) check(expr, shown string) (wrong []string) {
	expr = ranges.ReplaceAllString(quoted.ReplaceAllString(expr, ""), "")
	var groups, known []string
	for _, g := range grouping.FindAllStringSubmatch(expr, -1) {
		groups = append(groups, strings.FieldsFunc(g[1], func(r rune) bool { return r == ',' || r == ' ' })...)
	}
	metrics := 0
	for _, s := range selector.FindAllStringSubmatch(grouping.ReplaceAllString(expr, " "), -1) {
		if s[3] != "" || slices.Contains(operators, s[1]) { // a function or an operator
			continue
		}
		metrics++
		names, ok := l[s[1]]
		if !ok {
			wrong = append(wrong, "the metric "+s[1])
		}
		for _, m := range matcher.FindAllStringSubmatch(s[2], -1) {
			if !slices.Contains(names, m[1]) {
				wrong = append(wrong, "the label "+m[1]+" of "+s[1])
			}
		}
		known = append(known, names...)
	}
	if metrics == 0 {
		wrong = append(wrong, "any metric")
	}
	for _, p := range placeholder.FindAllStringSubmatch(shown, -1) {
		groups = append(groups, p[1])
	}
	for _, name := range groups {
		if !slices.Contains(known, name) {
			wrong = append(wrong, "the label "+name)
		}
	}
	return wrong
}

func TestCheckOfExpressions(t *testing.T) {
	there := readLabels("# HELP a b\na 1\nb{x=\"1\",y=\"} 2\"} 2\n")
	for _, c := range []struct{ expr, shown, want string }{
		{`max by (x) (rate(b{y!="a"}[5m])) > 1 unless on (job) up == 1`, "{{x}} {{ $labels.instance }}", "[]"},
		{`a + c`, "", "[the metric c]"},
		{`a{x="1"}`, "", "[the label x of a]"},
		{`sum by (x) (a)`, "{{z}}", "[the label x the label z]"},
		{`1 > 2`, "", "[any metric]"},
	} {
		if got := fmt.Sprint(there.check(c.expr, c.shown)); got != c.want {
			t.Errorf("%s with %q: %s does not exist, want %s", c.expr, c.shown, got, c.want)
		}
	}
}

// realMetrics returns the metrics of a shard of two members that has run commands and raised an
// alarm, and those of a replica group with TLS, an etcd-port and a continuous backup.
func realMetrics(t *testing.T) string {
	t.Helper()
	program := process.MustBuild(t)
	tlsPort := process.MustPort(t)
	nodes, id := newLocalNodes(t, 4), certs.NewAuthority(t).Issue(t, "127.0.0.1")
	first, member, shard, replica := nodes[0], nodes[1], nodes[2], nodes[3]
	member.args = []string{"--join", fmt.Sprintf("127.0.0.1:%d", first.port)}
	replica.args = []string{"--backup-url", t.TempDir(), "--tls-port", strconv.Itoa(tlsPort), "--tls-auth-clients", "no",
		"--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile, "--etcd-port", strconv.Itoa(process.MustPort(t))}
	for _, p := range nodes {
		p.args = append(p.args, "--port", strconv.Itoa(p.port), "--metrics-port", strconv.Itoa(p.metrics), "--ballast-size", "0")
		p.start(t, program)
	}
	send := func(p *localNode, args ...string) {
		await(t, args[0], func() error { _, err := p.do("", args...); return err })
	}
	send(member, "SET", "k", "v")
	send(first, "SET", "k", "v")
	send(replica, "REPLICAOF", "127.0.0.1", strconv.Itoa(first.port))
	found := replica.awaitMetrics(t, "redoubt_replica_lag_seconds", "redoubt_backup_lag_seconds", "redoubt_etcd_watches")
	replica.server.Kill()
	send(first, "RAFT", "SHARD", "ADD", fmt.Sprintf("127.0.0.1:%d", shard.port))
	send(first, "CONFIG", "SET", "maxmemory", "1")
	return found + first.awaitMetrics(t, "redoubt_alarm_raised", "redoubt_member_round_trip_seconds", "redoubt_shards")
}

// awaitMetrics returns the metrics of the node as soon as it has the named ones.
func (p *localNode) awaitMetrics(t *testing.T, names ...string) (metrics string) {
	t.Helper()
	await(t, "/metrics", func() error {
		r, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/metrics", p.metrics))
		if err != nil {
			return err
		}
		defer r.Body.Close()
		text, err := io.ReadAll(r.Body)
		metrics = string(text)
		found := readLabels(metrics)
		for _, name := range names {
			if found[name] == nil {
				return fmt.Errorf("no %s (%v)", name, err)
			}
		}
		return err
	})
	return metrics
}

type alert struct {
	Alert, Expr string
	Annotations struct {
		Summary, Description string
		Runbook              string `yaml:"runbook_url"`
	}
}

func readAlerts(t *testing.T) (all []alert) {
	t.Helper()
	text, err := os.ReadFile(alertsFile)
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Groups []struct{ Rules []alert } }
	if err := yaml.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}
	for _, g := range file.Groups {
		all = append(all, g.Rules...)
	}
	return all
}

type panel struct {
	Title       string
	FieldConfig struct{ Defaults struct{ Unit string } }
	Targets     []struct{ Expr, LegendFormat string }
}

func readPanels(t *testing.T) []panel {
	t.Helper()
	text, err := os.ReadFile(dashboardFile)
	if err != nil {
		t.Fatal(err)
	}
	var dashboard struct{ Panels []panel }
	if err := json.Unmarshal(text, &dashboard); err != nil {
		t.Fatal(err)
	}
	return dashboard.Panels
}

// TestMonitoringNamesRealMetrics: alerts and panels use only metrics and labels that nodes have,
// and the reference lists them all.
func TestMonitoringNamesRealMetrics(t *testing.T) {
	t.Parallel()
	alerts, panels := readAlerts(t), readPanels(t)
	if len(alerts) == 0 || len(panels) == 0 {
		t.Fatalf("%d alerts and %d panels", len(alerts), len(panels))
	}
	metrics := realMetrics(t)
	checkMetricsPage(t, metrics)
	there := readLabels(metrics)
	for _, a := range alerts {
		for _, wrong := range there.check(a.Expr, a.Annotations.Summary+a.Annotations.Description) {
			t.Errorf("%s: %s does not exist", a.Alert, wrong)
		}
	}
	for _, p := range panels {
		if p.FieldConfig.Defaults.Unit == "" || len(p.Targets) == 0 {
			t.Errorf("%s has no unit or no expression", p.Title)
		}
		for _, target := range p.Targets {
			for _, wrong := range there.check(target.Expr, target.LegendFormat) {
				t.Errorf("%s: %s does not exist", p.Title, wrong)
			}
		}
	}
}

// TestAlertsSayWhatToDo: each alert has advice, and a link to a section that exists.
func TestAlertsSayWhatToDo(t *testing.T) {
	t.Parallel()
	for _, a := range readAlerts(t) {
		_, link, _ := strings.Cut(a.Annotations.Runbook, "/docs/")
		file, section, _ := strings.Cut(link, "#")
		page, err := os.ReadFile("../../docs/" + file)
		if err != nil {
			t.Fatal(err)
		}
		sections := []string{""} // the whole page
		for _, heading := range regexp.MustCompile("(?m)^##+ (.*)$").FindAllStringSubmatch(string(page), -1) {
			sections = append(sections, strings.ReplaceAll(strings.ToLower(strings.ReplaceAll(heading[1], "`", "")), " ", "-"))
		}
		if a.Annotations.Summary == "" || a.Annotations.Description == "" || !slices.Contains(sections, section) {
			t.Errorf("%s lacks a text, or its section does not exist: %+v", a.Alert, a.Annotations)
		}
	}
}

// TestByPromtool lets Prometheus' own tool check all expressions, those of the dashboard as
// recording rules, and test the alerts.
func TestByPromtool(t *testing.T) {
	t.Parallel()
	promtool := need.Program(t, "promtool")
	type rule struct{ Record, Expr string }
	type group struct {
		Name  string
		Rules []rule
	}
	queries := group{Name: "panels"}
	variables := strings.NewReplacer("$__rate_interval", "1m", "$instance", ".*")
	for i, p := range readPanels(t) {
		for j, target := range p.Targets {
			queries.Rules = append(queries.Rules, rule{fmt.Sprintf("panel_%d_%d", i, j), variables.Replace(target.Expr)})
		}
	}
	text, err := yaml.Marshal(map[string][]group{"groups": {queries}})
	if err != nil {
		t.Fatal(err)
	}
	panels := filepath.Join(t.TempDir(), "panels.yaml")
	if err := os.WriteFile(panels, text, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"check", "rules", alertsFile, panels}, {"test", "rules", "alerts_test.yaml"}} {
		if out, err := exec.Command(promtool, args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
}
