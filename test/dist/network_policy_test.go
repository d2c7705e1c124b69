package dist

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"text/template"

	"go.yaml.in/yaml/v3"
)

// The test renders the policy with the default values, and needs no Helm: each included template
// is replaced by its name.
func TestChartClosesTheRaftPort(t *testing.T) {
	const chart, members = "../../dist/helm/redoubt/", "map[matchLabels:redoubt.members]"
	source := template.Must(template.New("networkpolicy.yaml").Funcs(template.FuncMap{
		"include": func(name string, _ any) string { return name },
		"nindent": func(_ int, text string) string { return " " + text },
		"quote":   fmt.Sprint, "toJson": fmt.Sprint,
	}).ParseFiles(chart + "templates/networkpolicy.yaml"))
	var values map[string]any
	text, err := os.ReadFile(chart + "values.yaml")
	if err := errors.Join(err, yaml.Unmarshal(text, &values)); err != nil {
		t.Fatal(err)
	}
	type port struct{ Port any }
	var policy struct {
		Spec struct {
			PodSelector any      `yaml:"podSelector"`
			PolicyTypes []string `yaml:"policyTypes"`
			Ingress     []struct {
				Ports []port
				From  any
			}
		}
	}
	var rendered bytes.Buffer
	err = source.Execute(&rendered, map[string]any{"Values": values})
	if err := errors.Join(err, yaml.Unmarshal(rendered.Bytes(), &policy)); err != nil {
		t.Fatal(err)
	}
	if fmt.Sprint(policy.Spec.PodSelector) != members || !slices.Contains(policy.Spec.PolicyTypes, "Ingress") {
		t.Errorf("the policy does not restrict connections to the members:\n%s", &rendered)
	}
	for _, rule := range policy.Spec.Ingress {
		opensRaft := len(rule.Ports) == 0 || slices.Contains(rule.Ports, port{16379})
		if opensRaft && fmt.Sprint(rule.From) != "[map[podSelector:"+members+"]]" {
			t.Errorf("the rule %+v opens the Raft port to others than members", rule)
		}
	}
}
