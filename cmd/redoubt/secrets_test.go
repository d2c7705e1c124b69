package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
)

func TestEverySecretIsHidden(t *testing.T) {
	names := []string{"primaryauth", "PrimaryUser", "user"}
	for _, d := range conf.Directives() {
		if d.Sensitive || d.Kind == conf.String && (strings.Contains(d.Name, "pass") || strings.HasSuffix(d.Name, "auth")) {
			names = append(names, d.Name)
		}
	}
	lines := []string{"--user|ada|on|-@admin|>hush", "status|--pass|hush", "status|-user|ada|-pass=hush"}
	for _, name := range names {
		for _, form := range []string{"--%s|hush", "--%s=hush", "--%s hush", "--%s\thush", "--%s|--hush"} {
			lines = append(lines, fmt.Sprintf(form, name))
		}
		if _, _, err := conf.Load([]string{"-"}, strings.NewReader(name+` "hush`)); err == nil || strings.Contains(err.Error(), "hush") {
			t.Errorf("an invalid line of %s gives %v", name, err)
		}
	}
	for _, line := range lines {
		line += "|--port|7000"
		args := strings.Split(strings.Clone(line), "|")
		if copied := hideSecrets(args); !slices.Equal(copied, strings.Split(line, "|")) {
			t.Errorf("%s is read as %q", line, copied)
		}
		if shown := strings.Join(args, " "); strings.Contains(shown, "hush") || !strings.HasSuffix(shown, " --port 7000") {
			t.Errorf("%s is shown as %s", line, shown)
		}
	}
}
