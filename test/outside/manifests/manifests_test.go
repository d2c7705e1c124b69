package manifests

import (
	"bytes"
	"os"
	"testing"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/grafana/grafana-foundation-sdk/go/cog/plugins"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	"sigs.k8s.io/yaml"
)

func read(t *testing.T, file string) []byte {
	t.Helper()
	text, err := os.ReadFile("../../../dist/" + file)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestKubernetes(t *testing.T) {
	kinds := map[string]func() any{
		"v1 Service":                    func() any { return &core.Service{} },
		"policy/v1 PodDisruptionBudget": func() any { return &policy.PodDisruptionBudget{} },
		"apps/v1 StatefulSet":           func() any { return &apps.StatefulSet{} },
	}
	found := 0
	for _, document := range bytes.Split(read(t, "kubernetes/redoubt.yaml"), []byte("\n---\n")) {
		var head struct{ APIVersion, Kind string }
		if err := yaml.Unmarshal(document, &head); err != nil {
			t.Fatal(err)
		}
		made := kinds[head.APIVersion+" "+head.Kind]
		if made == nil {
			t.Errorf("unknown: %s %s", head.APIVersion, head.Kind)
			continue
		}
		if err := yaml.UnmarshalStrict(document, made()); err != nil {
			t.Errorf("%s: %v", head.Kind, err)
		}
		found++
	}
	if found < len(kinds) {
		t.Errorf("%d resources", found)
	}
}

func TestCompose(t *testing.T) {
	project, err := loader.LoadWithContext(t.Context(), types.ConfigDetails{
		WorkingDir:  "../../../dist/container",
		ConfigFiles: []types.ConfigFile{{Filename: "compose.yaml", Content: read(t, "container/compose.yaml")}},
		Environment: map[string]string{},
	}, func(o *loader.Options) { o.SetProjectName("redoubt", true) })
	if err != nil {
		t.Fatal(err)
	}
	if len(project.Services) != 3 {
		t.Errorf("%d services", len(project.Services))
	}
}

func TestDashboard(t *testing.T) {
	plugins.RegisterDefaultPlugins() // the kinds of panels and of data sources
	var d dashboard.Dashboard
	// it returns an empty list of errors
	if err := d.UnmarshalJSONStrict(read(t, "monitoring/grafana.json")); err != nil && err.Error() != "" {
		t.Fatal(err)
	}
	if err := d.Validate(); err != nil {
		t.Error(err)
	}
}
