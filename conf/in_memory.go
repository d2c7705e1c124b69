package conf

import "slices"

// IsInMemory reports whether the node has "durability memory".
func (v *View) IsInMemory() bool { return v.String("durability") == "memory" }

// adoptMemoryDefaults is called when all lines are loaded. A node in memory loses its data at every
// restart, so it resumes by itself, and needs next to no disk.
func (l *configLoader) adoptMemoryDefaults() {
	for _, d := range [][2]string{
		{"resume-after-power-loss", "yes"}, {"resume-after-data-loss", "yes"}, {"free-space-reserve", "1mb"}, {"ballast-size", "0"},
		{"keep-redis-files", "no"}, {"appendonly", "no"},
	} {
		l.view.setDefault(d[0], d[1], l.set.Given(d[0]))
	}
}

// memoryConflicts returns the directives that a node in memory refuses, unless they have one of
// some values.
func memoryConflicts() (list []missingSafeguard) {
	const needsDisk = "This needs the disk, which durability memory does not use. Remove one of the two lines"
	const neverResumes = "With durability memory, the group would never return after a majority has stopped. Remove one of the two lines"
	refuse := func(name, reason string, allowed ...string) {
		list = append(list, missingSafeguard{name, func(v *View, _ string) bool {
			return v.IsInMemory() && !slices.Contains(allowed, v.Canonical(name))
		}, reason})
	}
	refuse("max-data-size", needsDisk, "0")
	refuse("quota-bytes", needsDisk, "0")
	refuse("appendonly", needsDisk, "no")
	refuse("save", needsDisk, "")
	refuse("keep-redis-files", needsDisk, "no")
	refuse("resume-after-power-loss", neverResumes, "yes")
	refuse("resume-after-data-loss", neverResumes, "yes")
	return list
}
