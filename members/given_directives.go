package members

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/datadir"
)

// A default value in a configuration file is ambiguous. Stock files list the defaults, and must not
// undo CONFIG SET at each restart. But an operator who edits a line back to its default means it.
// So the file DIRECTIVES records what the last startup was given, and a default counts if it is
// new.

// givenDirectives has the shared directives of a node's configuration, with canonical values.
type givenDirectives map[string]string

// givenIn must be called before the configuration adopts any value of the group.
func givenIn(set *conf.Set) givenDirectives {
	given := givenDirectives{}
	for _, d := range conf.Directives() {
		if IsShared(&d) && set.Given(d.Name) {
			given[d.Name] = set.View().Canonical(d.Name)
		}
	}
	return given
}

// resets reports whether a change of the configuration sets a directive back to its default. last
// is nil if it is not known. groupValue is the value in force.
func (now givenDirectives) resets(last givenDirectives, name, defaultValue, groupValue string, resetsRemoved bool) bool {
	value, isGiven := now[name]
	lastValue, wasGiven := last[name]
	switch {
	case last == nil || groupValue == defaultValue:
		return false
	case isGiven:
		return value == defaultValue && (!wasGiven || lastValue != defaultValue)
	}
	return resetsRemoved && wasGiven && lastValue == groupValue // otherwise CONFIG SET has chosen the value
}

// readGiven returns nil if there is no usable file.
func (g *Group) readGiven() (last givenDirectives) {
	text, err := os.ReadFile(filepath.Join(g.DataDir, datadir.Directives))
	if err == nil {
		err = json.Unmarshal(text, &last)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		g.Log.Warn("The file DIRECTIVES cannot be read, so this start sets no directive back to its default", "err", err)
		return nil
	}
	return last
}

func (g *Group) writeGiven(last givenDirectives) {
	if last != nil && maps.Equal(last, g.givenDirectives) {
		return
	}
	text, _ := json.Marshal(g.givenDirectives)
	if err := datadir.WriteAtomic(filepath.Join(g.DataDir, datadir.Directives), append(text, '\n')); err != nil {
		g.Log.Warn("The file DIRECTIVES was not written", "err", err)
	}
}
