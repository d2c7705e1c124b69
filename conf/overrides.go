package conf

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// recordInherited is the last step of Load.
func (s *Set) recordInherited() {
	view := s.View()
	s.inherited = map[string]directiveValue{}
	for i, d := range view.catalog.directives {
		if !s.Given(d.Name) || s.givenByInclude[d.Name] {
			s.inherited[d.Name] = view.values[i]
		}
	}
}

// stillInherited returns the entries of inherited that are in force. The caller holds mu.
func (s *Set) stillInherited() map[string]directiveValue {
	view, inherited := s.View(), maps.Clone(s.inherited)
	maps.DeleteFunc(inherited, func(name string, loaded directiveValue) bool {
		return view.values[view.catalog.indexByName[name]] != loaded
	})
	return inherited
}

// checkIncludedUsers refuses to write a user that an included file defines, since a startup accepts
// only one line for each user.
func (s *Set) checkIncludedUsers(users [][]string) error {
	for _, words := range users {
		if slices.Contains(s.includedUsers, words[0]) {
			return fmt.Errorf("an included file defines the user %s; move the user lines to this file or to an aclfile, and restart",
				words[0])
		}
	}
	return nil
}

// overrideIncludes extends the text of a configuration file so that the next startup gets the
// values of v. An included file may set the same directives, and the last line wins. Such a value
// is repeated at the end:
//
//	maxclients 10           the file, rewritten
//	include local.conf      which says maxclients 77
//	maxclients 10           the added line
//
// Inherited values are never repeated: if an included file says otherwise, somebody has edited it.
func overrideIncludes(text string, v *View, isLeftAlone func(name string) bool) (string, error) {
	for range 2 {
		differ, err := overriddenDirectives(text, v, isLeftAlone)
		if err != nil || len(differ) == 0 {
			return text, err
		}
		for _, i := range differ {
			text += overrideLines(&v.catalog.directives[i], v.values[i])
		}
	}
	differ, err := overriddenDirectives(text, v, isLeftAlone)
	if err != nil || len(differ) == 0 {
		return text, err
	}
	return "", fmt.Errorf("an included file sets %s, and the file cannot say otherwise", v.catalog.directives[differ[0]].Name)
}

// overriddenDirectives returns the indexes of the directives for which loading text gives another
// value than v has.
func overriddenDirectives(text string, v *View, isLeftAlone func(name string) bool) (differ []int, err error) {
	if !strings.Contains(text, "include") {
		return nil, nil
	}
	s := withDefaults(v.catalog)
	l := configLoader{set: s, view: s.View(), noticedDirectives: make(map[string]bool), lastLines: map[string]givenLine{}}
	if err := l.load(FileError{}, text, 0); err != nil {
		return nil, err
	}
	l.defaultBindToAll()
	if err := l.absolutePaths(); err != nil {
		return nil, err
	}
	for i := range v.values {
		if !isLeftAlone(v.catalog.directives[i].Name) && l.view.values[i] != v.values[i] {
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
	if len(lines) == 0 && d.Kind == HostPort {
		return d.Name + " no one\n"
	}
	if len(lines) == 0 || d.Kind == SavePoints {
		b.WriteString(d.Name + ` ""` + "\n") // save points accumulate, and this removes the earlier ones
	}
	for _, line := range lines {
		b.WriteString(line.text + "\n")
	}
	return b.String()
}
