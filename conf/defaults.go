package conf

import (
	"fmt"
	"slices"
)

// Some defaults depend on other directives, on the image or on the machine. They replace those of
// the table in the Set's own catalog, so CONFIG REWRITE does not write them. Otherwise they would
// outlast their reason, and redis-server would refuse the file.

// RedisSavePoints is the default of save in Redis, and here with keep-redis-files.
const RedisSavePoints = "3600 1 300 100 60 10000"

// SetDefault replaces the default of a directive of the node, and notifies nobody. A value that
// was given or changed stays in force.
func (s *Set) SetDefault(name, text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := *s.View()
	next.values = slices.Clone(next.values)
	next.setDefault(name, text, s.Given(name))
	s.publish(&next, nil)
}

// setDefault changes a view that is not shared yet.
func (v *View) setDefault(name, text string, isGiven bool) {
	catalog, i := *v.catalog, v.catalog.indexByName[name]
	value, err := catalog.directives[i].parseText(text)
	if err != nil {
		panic(fmt.Sprintf("conf: default %q of %s: %v", text, name, err))
	}
	if !isGiven && v.IsDefault(name) {
		v.values[i] = value
	}
	catalog.directives = slices.Clone(catalog.directives)
	catalog.directives[i].Default = text
	v.catalog = &catalog
}

// adoptImageDefaults is called after the defaults of LoadOver were read. It covers the directives
// that Redis does not know, and that the image for Redis' users sets.
func (l *configLoader) adoptImageDefaults() {
	for _, name := range []string{"keep-redis-files", "fit-small-disk"} {
		if l.set.Given(name) {
			l.view.setDefault(name, l.view.Canonical(name), true)
			delete(l.set.givenDirectives, name)
		}
	}
}

// asksForRedisFiles reports whether the configuration tells Redis to write its files.
func (l *configLoader) asksForRedisFiles() bool {
	return l.view.String("save") != "" || l.set.Given("appendonly") && l.view.Bool("appendonly")
}

// KeepRedisFilesByDefault turns keep-redis-files on, unless it is given. It must be called before
// the Set is shared. It returns those of the notices of Load that still hold.
func (s *Set) KeepRedisFilesByDefault(notices []Notice) []Notice {
	l := configLoader{set: s, view: s.View(), notices: notices}
	l.keepRedisFilesByDefault()
	return l.notices
}

func (l *configLoader) keepRedisFilesByDefault() {
	if !l.set.Given("keep-redis-files") && !l.view.Bool("keep-redis-files") {
		l.view.setDefault("keep-redis-files", "yes", false)
		l.adoptRedisPersistence()
	}
}

// adoptRedisPersistence gives the directives that keep-redis-files obeys their meaning and their
// defaults from Redis.
func (l *configLoader) adoptRedisPersistence() {
	if l.set.givenAsOption["keep-redis-files"] { // it stays out of the file, to which Redis may return
		l.view.setDefault("keep-redis-files", "yes", true)
	}
	for _, pair := range [][2]string{{"save", RedisSavePoints}, {"appendonly", "no"}, {"shutdown-on-sigterm", "default"}} {
		name := pair[0]
		l.view.setDefault(name, pair[1], l.set.Given(name))
		if _, isInherited := l.set.inherited[name]; isInherited { // Load has recorded the earlier default
			l.set.inherited[name] = l.view.read(name)
		}
		l.view.catalog.directives[l.view.catalog.indexByName[name]].Meaning = Active
		l.notices = slices.DeleteFunc(l.notices, func(n Notice) bool { return n.Directive == name })
	}
}
