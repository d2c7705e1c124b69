package main

import (
	"regexp"
	"runtime/debug"
)

// version of the program.
const version = "0.4.0"

// commit is the commit that the program was built from, if the linker was given it, as by dist/package.sh.
var commit = ""

// builtFrom returns the commit, or the one that Go has recorded in the program; "" if neither is known. It also says whether the source had
// changes.
func builtFrom() string {
	if commit != "" {
		return commit
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	return recordedIn(info)
}

// recordedIn returns the commit that Go has recorded. After `go install ...@latest` only the module's version is known. That ends with the commit,
// or is the name of a tag.
func recordedIn(info *debug.BuildInfo) string {
	var revision, changed string
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			revision = s.Value[:min(12, len(s.Value))]
		case "vcs.modified":
			if s.Value == "true" {
				changed = "+changes"
			}
		}
	}
	if revision != "" {
		return revision + changed
	}
	if found := regexp.MustCompile(`\d{14}-([0-9a-f]{12})$`).FindStringSubmatch(info.Main.Version); found != nil {
		return found[1]
	}
	if info.Main.Version == "(devel)" {
		return ""
	}
	return info.Main.Version
}

// versionLine returns a line that begins like that of Redis.
func versionLine() string {
	line := "Redoubt server v=" + version
	if from := builtFrom(); from != "" {
		line += " commit=" + from
	}
	return line
}
