package conf

import (
	"fmt"
	"strings"
)

// overrideIncludes extends the text of a configuration file so that the next startup gets the
// values of v. An included file may set the same directives, and the last line wins. Such a value
// is repeated at the end:
//
//	maxclients 10           the file, rewritten
//	include local.conf      which says maxclients 77
//	maxclients 10           the added line
func overrideIncludes(text string, v *View) (string, error) {
	for range 2 {
		differ, err := overriddenDirectives(text, v)
		if err != nil || len(differ) == 0 {
			return text, err
		}
		for _, i := range differ {
			text += overrideLines(&v.catalog.directives[i], v.values[i])
		}
	}
	differ, err := overriddenDirectives(text, v)
	if err != nil || len(differ) == 0 {
		return text, err
	}
	return "", fmt.Errorf("an included file sets %s, and the file cannot say otherwise", v.catalog.directives[differ[0]].Name)
}

// overriddenDirectives returns the indexes of the directives for which loading text gives another
// value than v has.
func overriddenDirectives(text string, v *View) (differ []int, err error) {
	if !strings.Contains(text, "include") {
		return nil, nil
	}
	s := withDefaults(v.catalog)
	l := configLoader{set: s, view: s.View(), noticedDirectives: make(map[string]bool)}
	if err := l.load(FileError{}, text, 0); err != nil {
		return nil, err
	}
	l.defaultBindToAll()
	if err := l.absolutePaths(); err != nil {
		return nil, err
	}
	for i := range v.values {
		if l.view.values[i] != v.values[i] {
			differ = append(differ, i)
		}
	}
	return differ, nil
}

// overrideLines returns the lines that set a directive at the end of a file, regardless of earlier
// lines.
func overrideLines(d *Directive, v directiveValue) string {
	var b strings.Builder
	lines := d.lines(v)
	if len(lines) == 0 || d.Kind == SavePoints {
		b.WriteString(d.Name + ` ""` + "\n") // save points accumulate, and this removes the earlier ones
	}
	for _, line := range lines {
		b.WriteString(line.text + "\n")
	}
	return b.String()
}
