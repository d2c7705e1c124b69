package dist

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"go.yaml.in/yaml/v3"
)

const cacheFile = "../../dist/cache.conf"

// TestCacheFile runs three members from the file, with other ports and a smaller limit.
func TestCacheFile(t *testing.T) {
	t.Parallel()
	file, err := filepath.Abs(cacheFile)
	if err != nil {
		t.Fatal(err)
	}
	program, nodes := process.MustBuild(t), newLocalNodes(t, 3)
	for _, p := range nodes {
		args := []string{file, "--dir", p.dir, "--maxmemory", "16mb", "--ballast-size", "0", "--port", strconv.Itoa(p.port),
			"--metrics-port", strconv.Itoa(p.metrics), "--sentinel-port", strconv.Itoa(process.MustPort(t))}
		if p.args = args; p != nodes[0] {
			p.args = append(args, "--join", fmt.Sprintf("127.0.0.1:%d", nodes[0].port))
		}
		p.start(t, program)
	}
	survives(t, program, "", nodes)
	for i := range 100 {
		await(t, "a write to the full cache", func() error {
			_, err := nodes[i%3].do("", "SET", strconv.Itoa(i), strings.Repeat("x", 256<<10))
			return err
		})
	}
	for _, want := range []string{"read_lease:1", "syncs_deferred:1", "maxmemory_policy:allkeys-adaptive"} {
		await(t, want+" and evictions", func() error {
			info, err := nodes[1].do("", "INFO", "everything")
			if err == nil && (!strings.Contains(info, want) || strings.Contains(info, "evicted_keys:0")) {
				err = fmt.Errorf("INFO is %s", info)
			}
			return err
		})
	}
}

// TestCacheValues checks that the values for the chart make the same decisions as the file.
func TestCacheValues(t *testing.T) {
	text, err := os.ReadFile("../../dist/helm/cache.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var values struct{ Config map[string]string }
	if err := yaml.Unmarshal(text, &values); err != nil || len(values.Config) == 0 {
		t.Fatalf("the directives are %v: %v", values.Config, err)
	}
	set, notices, err := conf.Load([]string{cacheFile}, nil)
	if err != nil || len(notices) > 0 {
		t.Fatalf("%v %v", err, notices)
	}
	if warnings := set.Warnings(); len(warnings) > 0 {
		t.Errorf("redoubt status would warn of cache.conf: %v", warnings)
	}
	if text, err = os.ReadFile(cacheFile); err != nil {
		t.Fatal(err)
	}
	for name, value := range values.Config {
		line := name + " " + value
		if name == "balancer-port" { // a Service needs it, and haproxy.cfg does not
			line = "# " + line
		}
		if !strings.Contains(string(text), "\n"+line+"\n") {
			t.Errorf("cache.conf lacks %s", line)
		}
	}
	pods, err := os.ReadFile("../../dist/helm/redoubt/templates/statefulsets.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		argument := fmt.Sprintf("--%s, %q,", name, value)
		switch name {
		case "", "#", "bind": // the image sets bind
			continue
		case "shutdown-delay": // Kubernetes takes longer than HAProxy to stop using a member
			argument = "--shutdown-delay,"
		}
		if values.Config[name] != value && !strings.Contains(string(pods), argument) {
			t.Errorf("neither cache.yaml nor the chart sets %s %s", name, value)
		}
	}
}
