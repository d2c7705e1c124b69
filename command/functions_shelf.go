package command

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/script"
)

// A node keeps all stored libraries compiled, and no others. After a start it has to load them all for the first FCALL. So all libraries
// together may cost as much as one script.

// libraryOverhead is how many bytes each library counts for in addition. It limits their number to some thousands.
const libraryOverhead = 16 << 10

// stepsOfShelving is what each stored function costs a request that loads libraries.
const stepsOfShelving = 10

// library is a compiled library with the functions that it registered when it ran.
type library struct {
	*script.Library
	code      string
	functions []script.Function
	cost      script.Cost // of compiling and running it
	fault     error       // why it does not load; then it has only its code and cost
}

// load compiles the code of a library, and runs it to see which functions it registers.
func (s *Scripting) load(code string, limits keyspace.ScriptLimits) *library {
	compiled, err := script.CompileLibrary(code, script.Limits(limits))
	if err != nil {
		return &library{code: code, fault: scriptFault(err), cost: script.Cost{Steps: int64(len(code)) * stepsOfFaultyByte}}
	}
	e := s.take(ofFunctions)
	list, bytes, err := e.engine.Functions(compiled, script.Limits(limits))
	cost := script.Cost{Steps: e.engine.Steps(), Bytes: libraryOverhead + bytes}
	cost.Add(compiled.Cost)
	s.give(e)
	if err != nil {
		return &library{code: code, fault: loadFault(err), cost: cost}
	}
	if slices.ContainsFunc(list, func(f script.Function) bool { return f.Flags&script.NoWrites != 0 }) {
		s.anyQuiet.Store(true)
	}
	return &library{Library: compiled, code: code, functions: list, cost: cost}
}

// loadFault returns the reply for a library whose code has failed.
func loadFault(err error) error {
	var limit *script.LimitError
	switch {
	case !errors.As(err, &limit):
		return scriptFault(err)
	case limit.Resource == script.Steps:
		const text = "ERR Error registering functions: ERR FUNCTION LOAD timeout: it took more than %d steps; script-steps-max sets the limit"
		return LimitError{Reply: Error(fmt.Sprintf(text, limit.Limit))}
	}
	return endedScript(err)
}

// shelf has the loaded libraries of a stored list. It does not change once Scripting has it.
type shelf struct {
	stored    []keyspace.Library
	limits    keyspace.ScriptLimits
	libraries map[string]*library      // by name
	functions map[string]foundFunction // by the name in lower case
	faulty    []string                 // names of the libraries that no longer load, as the limits were lowered
	cost      script.Cost
}

type foundFunction struct {
	*library
	*script.Function
}

// shelfOf returns the shelf of a list. The state never changes a list in place, so comparing addresses suffices.
func (s *Scripting) shelfOf(stored []keyspace.Library, limits keyspace.ScriptLimits) *shelf {
	last := s.shelf.Load()
	if last != nil && last.limits == limits && len(stored) == len(last.stored) && (len(stored) == 0 || &stored[0] == &last.stored[0]) {
		return last
	}
	all := &shelf{stored: stored, limits: limits, libraries: map[string]*library{}, functions: map[string]foundFunction{}}
	for _, one := range stored {
		l := last.loaded(one, limits)
		if l == nil {
			l = s.load(one.Code, limits)
		}
		all.put(one.Name, l)
	}
	s.shelf.Store(all)
	return all
}

// loaded returns a library that need not be loaded again, or nil. By the strict rules it has to have been loaded under the same limits,
// since a node that has just started must come to the same result.
func (h *shelf) loaded(stored keyspace.Library, limits keyspace.ScriptLimits) *library {
	if h == nil {
		return nil
	}
	l := h.libraries[stored.Name]
	if l == nil || l.code != stored.Code || h.limits != limits && (limits.Strict || l.fault != nil) {
		return nil
	}
	return l
}

func (h *shelf) put(name string, l *library) {
	h.libraries[name] = l
	h.cost.Add(l.cost)
	if l.fault != nil {
		h.faulty = append(h.faulty, name)
	}
	for i := range l.functions {
		h.functions[strings.ToLower(l.functions[i].Name)] = foundFunction{l, &l.functions[i]}
	}
}

func (h *shelf) remove(name string) {
	l := h.libraries[name]
	delete(h.libraries, name)
	h.cost.Add(script.Cost{Steps: -l.cost.Steps, Bytes: -l.cost.Bytes})
	h.faulty = slices.DeleteFunc(h.faulty, func(other string) bool { return other == name })
	for _, f := range l.functions {
		delete(h.functions, strings.ToLower(f.Name))
	}
}

// fault returns the error of a library that does not load, or nil.
func (h *shelf) fault() error {
	if len(h.faulty) == 0 {
		return nil
	}
	return h.libraries[h.faulty[0]].fault
}

// admit refuses a library that exists, unless it may replace it, and a library with a function that another one has. After an error the
// shelf is of no use.
func (h *shelf) admit(l *library, replace bool) error {
	if h.libraries[l.Name] != nil {
		if !replace {
			return errLibraryThere
		}
		h.remove(l.Name)
	}
	if err := h.fault(); err != nil {
		return err
	}
	for _, f := range l.functions {
		if _, taken := h.functions[strings.ToLower(f.Name)]; taken {
			return Error("ERR Function " + f.Name + " already exists")
		}
	}
	h.put(l.Name, l)
	return nil
}

// function finds a function by name, in any case.
func (s *Scripting) function(name string, stored []keyspace.Library, limits keyspace.ScriptLimits) (*library, *script.Function, error) {
	all := s.shelfOf(stored, limits)
	if f, ok := all.functions[strings.ToLower(name)]; ok {
		return f.library, f.Function, nil
	}
	if err := all.fault(); err != nil {
		return nil, nil, err
	}
	return nil, nil, errNoFunction
}

// addLibraries stores libraries. It returns the name of the last one, or of the one that was refused.
func (c *WriteCall) addLibraries(codes []string, replace bool) (name string, err error) {
	limits := c.Tx.ScriptLimits()
	all := *c.Scripting.shelfOf(c.Tx.Libraries(), limits)
	all.libraries, all.functions, all.faulty = maps.Clone(all.libraries), maps.Clone(all.functions), slices.Clone(all.faulty)
	var spent script.Cost // also on libraries that later ones replace
	if limits.Strict {
		shelving := int64(len(all.functions)) * stepsOfShelving
		defer func() { c.Tx.Budget().Add(shelving + spent.Steps) }()
	}
	for _, code := range codes {
		l := c.Scripting.load(code, limits)
		if spent.Add(l.cost); l.fault != nil {
			return "", l.fault
		}
		name = l.Name
		if err := all.admit(l, replace); err != nil {
			return name, err
		}
		if !spent.Within(script.Limits(limits)) || !all.cost.Within(script.Limits(limits)) {
			return name, errLibrariesLarge
		}
		switch err := c.Tx.PutLibrary(keyspace.Library{Name: name, Code: code}); {
		case errors.Is(err, keyspace.ErrScriptsFull):
			return name, errScriptsFull
		case err != nil:
			return name, err
		}
	}
	all.stored = c.Tx.Libraries()
	c.Scripting.shelf.Store(&all)
	return name, nil
}
