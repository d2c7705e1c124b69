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

// A node keeps all stored libraries compiled, and no others. After startup it has to load all of
// them for the first FCALL, so the libraries together may only cost as much as one script.

// libraryOverhead is the number of bytes added to the cost of each library. It limits their number
// to a few thousand.
const libraryOverhead = 16 << 10

// stepsPerStoredFunction is the cost of each stored function for a request that loads libraries.
const stepsPerStoredFunction = 10

// library is a compiled library with the functions that it registered when it ran.
type library struct {
	*script.Library
	code      string
	functions []script.Function
	cost      script.Cost // of compiling and running it
	err       error       // why it failed to load; if set, only code and cost are valid
}

// load compiles the code of a library, and runs it to see which functions it registers.
func (s *Scripting) load(code string, limits keyspace.ScriptLimits) *library {
	compiled, err := script.CompileLibrary(code, script.Limits(limits))
	if err != nil {
		return &library{code: code, err: compileError(err), cost: script.Cost{Steps: int64(len(code)) * stepsPerInvalidByte}}
	}
	e := s.acquire(functionEngine)
	list, bytes, err := e.engine.Functions(compiled, script.Limits(limits))
	cost := script.Cost{Steps: e.engine.Steps(), Bytes: libraryOverhead + bytes}
	cost.Add(compiled.Cost)
	s.release(e)
	if err != nil {
		return &library{code: code, err: loadError(err), cost: cost}
	}
	if slices.ContainsFunc(list, func(f script.Function) bool { return f.Flags&script.NoWrites != 0 }) {
		s.anyNoWrites.Store(true)
	}
	return &library{Library: compiled, code: code, functions: list, cost: cost}
}

// loadError returns the reply for a library whose code has failed.
func loadError(err error) error {
	var limit *script.LimitError
	switch {
	case !errors.As(err, &limit):
		return compileError(err)
	case limit.Resource == script.Steps:
		const text = "ERR Error registering functions: ERR FUNCTION LOAD timeout: it took more than %d steps; script-steps-max " +
			"sets the limit"
		return LimitError{Reply: Error(fmt.Sprintf(text, limit.Limit))}
	}
	return abortedScriptError(err)
}

// libraryCache has the loaded libraries of a stored list. It is immutable once it is stored in
// Scripting.
type libraryCache struct {
	stored    []keyspace.Library
	limits    keyspace.ScriptLimits
	libraries map[string]*library        // by name
	functions map[string]libraryFunction // by lower-case name
	failed    []string                   // names of the libraries that no longer load because the limits were lowered
	cost      script.Cost
}

type libraryFunction struct {
	*library
	*script.Function
}

// cachedLibraries returns the libraryCache for a list. The state never modifies a list in place, so
// comparing addresses is enough.
func (s *Scripting) cachedLibraries(stored []keyspace.Library, limits keyspace.ScriptLimits) *libraryCache {
	last := s.libraries.Load()
	if last != nil && last.limits == limits && len(stored) == len(last.stored) && (len(stored) == 0 || &stored[0] == &last.stored[0]) {
		return last
	}
	all := &libraryCache{stored: stored, limits: limits, libraries: map[string]*library{}, functions: map[string]libraryFunction{}}
	for _, one := range stored {
		l := last.reusable(one, limits)
		if l == nil {
			l = s.load(one.Code, limits)
		}
		all.put(one.Name, l)
	}
	s.libraries.Store(all)
	return all
}

// reusable returns the cached library if it need not be loaded again, or nil. With strict limits it
// must have been loaded under the same limits, since a node that has just started must get the same
// result.
func (lc *libraryCache) reusable(stored keyspace.Library, limits keyspace.ScriptLimits) *library {
	if lc == nil {
		return nil
	}
	l := lc.libraries[stored.Name]
	if l == nil || l.code != stored.Code || lc.limits != limits && (limits.Strict || l.err != nil) {
		return nil
	}
	return l
}

func (lc *libraryCache) put(name string, l *library) {
	lc.libraries[name] = l
	lc.cost.Add(l.cost)
	if l.err != nil {
		lc.failed = append(lc.failed, name)
	}
	for i := range l.functions {
		lc.functions[strings.ToLower(l.functions[i].Name)] = libraryFunction{l, &l.functions[i]}
	}
}

func (lc *libraryCache) remove(name string) {
	l := lc.libraries[name]
	delete(lc.libraries, name)
	lc.cost.Add(script.Cost{Steps: -l.cost.Steps, Bytes: -l.cost.Bytes})
	lc.failed = slices.DeleteFunc(lc.failed, func(other string) bool { return other == name })
	for _, f := range l.functions {
		delete(lc.functions, strings.ToLower(f.Name))
	}
}

// firstError returns the error of a library that failed to load, or nil.
func (lc *libraryCache) firstError() error {
	if len(lc.failed) == 0 {
		return nil
	}
	return lc.libraries[lc.failed[0]].err
}

// add adds a library. It fails if the library exists and replace is false, or if another library
// has a function of the same name. After an error the cache must be discarded.
func (lc *libraryCache) add(l *library, replace bool) error {
	if lc.libraries[l.Name] != nil {
		if !replace {
			return errLibraryExists
		}
		lc.remove(l.Name)
	}
	if err := lc.firstError(); err != nil {
		return err
	}
	for _, f := range l.functions {
		if _, taken := lc.functions[strings.ToLower(f.Name)]; taken {
			return Error("ERR Function " + f.Name + " already exists")
		}
	}
	lc.put(l.Name, l)
	return nil
}

// function finds a function by name, ignoring case.
func (s *Scripting) function(name string, stored []keyspace.Library, limits keyspace.ScriptLimits) (*library, *script.Function, error) {
	all := s.cachedLibraries(stored, limits)
	if f, ok := all.functions[strings.ToLower(name)]; ok {
		return f.library, f.Function, nil
	}
	if err := all.firstError(); err != nil {
		return nil, nil, err
	}
	return nil, nil, errNoFunction
}

// addLibraries stores libraries. It returns the name of the last one, or of the one that was
// refused.
func (c *WriteCall) addLibraries(codes []string, replace bool) (name string, err error) {
	limits := c.Tx.ScriptLimits()
	all := *c.Scripting.cachedLibraries(c.Tx.Libraries(), limits)
	all.libraries, all.functions, all.failed = maps.Clone(all.libraries), maps.Clone(all.functions), slices.Clone(all.failed)
	var spent script.Cost // includes libraries that later ones replace
	if limits.Strict {
		baseSteps := int64(len(all.functions)) * stepsPerStoredFunction
		defer func() { c.Tx.Budget().Add(baseSteps + spent.Steps) }()
	}
	for _, code := range codes {
		l := c.Scripting.load(code, limits)
		if spent.Add(l.cost); l.err != nil {
			return "", l.err
		}
		name = l.Name
		if err := all.add(l, replace); err != nil {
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
	c.Scripting.libraries.Store(&all)
	return name, nil
}
