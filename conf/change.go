package conf

import (
	"fmt"
	"slices"
	"strings"
)

// Review checks a configuration before it takes effect. changed lists the directives that differ,
// in the order given. To refuse the change, it undoes its own preparations and returns the
// offending directive and the reason.
type Review func(next *View, changed []string) (culprit string, err error)

// Subscribe registers f to be called after every successful change, on the goroutine that made the
// change, with the names of the changed directives. Calls do not overlap. f must not call Change,
// ChangeAs or Rewrite.
func (s *Set) Subscribe(f func(changed []string)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changeSubscribers = append(s.changeSubscribers, f)
}

// Change is CONFIG SET by the node itself, which may change protected directives. It applies all
// pairs of name and value, or none. Each check is called with each changed directive and its
// canonical value. The error has Redis' text, without the ERR prefix.
func (s *Set) Change(pairs [][2]string, checks ...func(name, value string) error) error {
	return s.change(byNode, pairs, func(next *View, changed []string) (string, error) {
		for _, name := range changed {
			for _, check := range checks {
				if err := check(name, next.String(name)); err != nil {
					return name, err
				}
			}
		}
		return "", nil
	})
}

// Adopt is Change for the group's replicated values, at startup. It also changes immutable
// directives.
func (s *Set) Adopt(pairs [][2]string) error { return s.change(byLog, pairs, nil) }

// ChangeAs is Change on behalf of a client: enable-protected-configs decides whether protected
// directives may change. local is true for a client on the loopback interface or a unix socket.
// review may be nil.
func (s *Set) ChangeAs(local bool, pairs [][2]string, review Review) error {
	return s.change(clientRequester(local), pairs, review)
}

// Check is a dry run of ChangeAs. It returns the pairs that would change something, with canonical
// names and values, so that those with the scope Cluster can go through the log first.
func (s *Set) Check(local bool, pairs [][2]string) ([][2]string, error) {
	return s.CheckWith(local, pairs, nil)
}

// CheckWith is Check that also calls review, so it refuses everything that ChangeAs would refuse
// now.
func (s *Set) CheckWith(local bool, pairs [][2]string, review Review) ([][2]string, error) {
	if review != nil { // reviews never overlap
		s.mu.Lock()
		defer s.mu.Unlock()
	}
	next, changed, err := s.validate(clientRequester(local), pairs, review)
	if err != nil {
		return nil, err
	}
	canonical := make([][2]string, len(changed))
	for i, name := range changed {
		canonical[i] = [2]string{name, next.Canonical(name)}
	}
	return canonical, nil
}

func (s *Set) change(by changeRequester, pairs [][2]string, review Review) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next, changed, err := s.validate(by, pairs, review)
	if err != nil {
		return err
	}
	s.publish(next, changed)
	return nil
}

// SetAvailableMemory sets the number of bytes to which a percentage in maxmemory refers.
func (s *Set) SetAvailableMemory(bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := *s.View()
	next.availableMemory = bytes
	var changed []string
	if next.Bytes("maxmemory") != s.Bytes("maxmemory") {
		changed = []string{"maxmemory"}
	}
	s.publish(&next, changed)
}

// publish puts a view into effect. The caller holds mu.
func (s *Set) publish(next *View, changed []string) {
	s.currentView.Store(next)
	if len(changed) > 0 {
		for _, f := range s.changeSubscribers {
			f(slices.Clone(changed))
		}
	}
}

// validate returns the view with pairs applied and the names that changed, if the table and review
// accept them.
func (s *Set) validate(by changeRequester, pairs [][2]string, review Review) (*View, []string, error) {
	next, changed, err := s.View().withChanges(by, pairs)
	if err == nil && review != nil {
		if culprit, err := review(next, changed); err != nil {
			return nil, nil, setError(culprit, err.Error())
		}
	}
	return next, changed, err
}

// changeRequester identifies on whose behalf a directive is changed.
type changeRequester int

const (
	byNode changeRequester = iota + 1 // the node itself
	byLog                             // values that the group replicated before this node started
	byLocalClient
	byRemoteClient
)

func clientRequester(local bool) changeRequester {
	if local {
		return byLocalClient
	}
	return byRemoteClient
}

// withChanges returns the view with pairs applied, and the names that changed. Like Redis, it
// checks all names before any value, so a wrong name is reported even if it comes after a wrong
// value.
func (v *View) withChanges(by changeRequester, pairs [][2]string) (*View, []string, error) {
	rows := make([]int, len(pairs))
	names := make([]string, len(pairs)) // as in the table: a name and its alias count as two
	for i, pair := range pairs {
		row, ok := v.catalog.find(pair[0])
		if !ok {
			shown, _, _ := strings.Cut(pair[0], "\x00") // up to a NUL, as Redis shows it
			return nil, nil, fmt.Errorf("Unknown option or number of arguments for CONFIG SET - '%s'", shown)
		}
		d := &v.catalog.directives[row]
		switch {
		case by == byLog:
		case !d.Mutable && !d.Protected, !d.Mutable && v.mayChangeProtected(by):
			return nil, nil, setError(pair[0], "can't set immutable config")
		case d.Protected && !v.mayChangeProtected(by):
			return nil, nil, setError(pair[0], "can't set protected config")
		}
		rows[i], names[i] = row, lowerASCII(pair[0])
		if slices.Contains(names[:i], names[i]) {
			return nil, nil, setError(pair[0], "duplicate parameter")
		}
	}
	next := &View{catalog: v.catalog, values: slices.Clone(v.values), availableMemory: v.availableMemory}
	var changed []string
	for i, row := range rows {
		d := &v.catalog.directives[row]
		parsed, err := d.parse(d.splitValue(pairs[i][1]), d.baseValue(next.values[row]))
		if err != nil {
			return nil, nil, setError(names[i], err.Error())
		}
		parsed.lacksUnit = parsed.lacksUnit && by != byLog // the log has milliseconds
		if (d.Volatile || parsed != next.values[row]) && !slices.Contains(changed, d.Name) {
			changed = append(changed, d.Name)
		}
		next.values[row] = parsed
	}
	if err := next.checkChangedSafeguards(changed); err != nil {
		return nil, nil, err
	}
	if slices.Contains(changed, "database-maxmemory") && by != byLog {
		if err := next.checkLimitedDatabases(); err != nil {
			return nil, nil, setError("database-maxmemory", err.Error())
		}
	}
	if v.mustPostponeDeletion(next, by) {
		next.postponeDeletion()
	}
	return next, changed, nil
}

func (v *View) mayChangeProtected(by changeRequester) bool {
	return by == byNode || v.Allows("enable-protected-configs", by == byLocalClient)
}

// splitValue splits at every single space, and ignores quotes, as Redis does.
func (d *Directive) splitValue(text string) []string {
	switch {
	case !d.Kind.isMultiword():
		return []string{text}
	case text == "":
		return nil
	}
	return strings.Split(text, " ")
}

// baseValue returns the value that CONFIG SET modifies: save replaces all points, while
// client-output-buffer-limit keeps the classes that are not named.
func (d *Directive) baseValue(old directiveValue) directiveValue {
	if d.Kind == SavePoints {
		return directiveValue{}
	}
	return old
}

func setError(name, reason string) error {
	return fmt.Errorf("CONFIG SET failed (possibly related to argument '%s') - %s", name, reason)
}
