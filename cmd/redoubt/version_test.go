package main

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

func TestCommitOfAModule(t *testing.T) {
	for version, want := range map[string]string{
		"v0.0.0-20260102030405-8c5ba3f01234": "8c5ba3f01234", "v0.1.1-0.20260102030405-8c5ba3f01234": "8c5ba3f01234", "v0.1.0": "v0.1.0",
		"(devel)": "", "": "",
	} {
		if got := commitFromBuildInfo(&debug.BuildInfo{Main: debug.Module{Version: version}}); got != want {
			t.Errorf("%q: %q, want %q", version, got, want)
		}
	}
}

func TestPackageNamesAllTools(t *testing.T) {
	for _, tool := range tools() {
		if !strings.Contains(usage, "  "+tool.name+"  ") {
			t.Errorf("--help has no line for %s", tool.name)
		}
	}
	for file, form := range map[string]string{
		"redoubt.1": ".B TOOL\n", "completion/redoubt.bash": "TOOL", "completion/_redoubt": `TOOL\:`, "completion/redoubt.fish": "-a TOOL ",
	} {
		text, err := os.ReadFile("../../dist/" + file)
		if err != nil {
			t.Fatal(err)
		}
		for _, tool := range tools() {
			if !strings.Contains(string(text), strings.Replace(form, "TOOL", tool.name, 1)) {
				t.Errorf("dist/%s lacks %s", file, tool.name)
			}
		}
	}
}
