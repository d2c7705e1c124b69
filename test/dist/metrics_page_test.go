package dist

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "write docs/metrics.md")

const (
	metricsFile   = "../../docs/metrics.md"
	metricsHeader = "# Metrics\n\n" +
		"A node serves these at `/metrics` of its [`metrics-port`](monitoring.md#probes-and-metrics), " +
		"with the standard `go_*` and `process_*` metrics.\n" +
		"Those of backups, `etcd-port`, replication links, shards and TLS appear only while the feature is in use.\n\n" +
		"Generated from running nodes by `make docs`; do not edit.\n\n" +
		"| Metric | Type | Labels | Meaning |\n|---|---|---|---|\n"
)

var (
	metricFamily   = regexp.MustCompile(`(?m)^# HELP (redoubt_\w+) (.*)\n# TYPE \w+ (\w+)\n(.*)`)
	metricInSource = regexp.MustCompile(`"(redoubt_\w+)"`)
)

// checkMetricsPage compares docs/metrics.md with responses of /metrics, which must have each metric
// that the server's source names.
func checkMetricsPage(t *testing.T, responses string) {
	want := metricsPage(responses)
	sources, _ := filepath.Glob("../../server/*.go")
	for _, file := range slices.DeleteFunc(sources, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range metricInSource.FindAllStringSubmatch(string(text), -1) {
			if !strings.Contains(want, "| `"+m[1]+"` |") {
				t.Errorf("no node of realMetrics has %s", m[1])
			}
		}
	}
	if *rewrite {
		if err := os.WriteFile(metricsFile, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(metricsFile); err != nil || string(got) != want {
		t.Errorf("docs/metrics.md is out of date (read error: %v); run make docs", err)
	}
}

func metricsPage(responses string) string {
	var rows []string
	for _, m := range metricFamily.FindAllStringSubmatch(responses, -1) {
		name, help, kind, firstSample := m[1], m[2], m[3], m[4]
		var names []string
		for _, label := range labelName.FindAllStringSubmatch(firstSample, -1) {
			if label[1] != "le" { // the bucket of a histogram
				names = append(names, "`"+label[1]+"`")
			}
		}
		rows = append(rows, fmt.Sprintf("| `%s` | %s | %s | %s |\n", name, kind, strings.Join(names, ", "), help))
	}
	slices.SortFunc(rows, func(a, b string) int { return slices.Compare(strings.Split(a, "`"), strings.Split(b, "`")) })
	return metricsHeader + strings.Join(slices.Compact(rows), "")
}
