package main

import (
	"regexp"
	"runtime/debug"
)

// version of the program.
const version = "0.15.0"

// commit is the commit that the program was built from. dist/package.sh sets it through the linker.
var commit = ""

// buildCommit returns commit, or else the commit that Go recorded in the program, with a suffix if
// the source was modified. It returns "" if neither is known.
func buildCommit() string {
	if commit != "" {
		return commit
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	return commitFromBuildInfo(info)
}

// commitFromBuildInfo returns the commit that Go recorded. After `go install ...@latest` only the
// module version is known, which either ends with the commit or is the name of a tag.
func commitFromBuildInfo(info *debug.BuildInfo) string {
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
	if from := buildCommit(); from != "" {
		line += " commit=" + from
	}
	return line
}
