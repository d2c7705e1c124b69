package lua

import "slices"

// This file finds out, without running a chunk, what it may pass to some functions of a library:
//
//	local name = 'get'
//	lib.call(name, name .. 'x')     a constant, anything
//
// That holds only if the functions are called nowhere else. So the library may appear only as
// lib.name, and the functions may only be called. The program must have frozen the globals and the
// library.

// CallQuery names the calls to find.
type CallQuery struct {
	Libraries []string // the global names of the library
	Functions []string // its fields
	// SafeGlobals are the other globals that the chunk may use. They must give no access to the
	// table of globals, as _G and loadstring do.
	SafeGlobals []string
}

// CallSite is one call in the text.
type CallSite struct {
	Args []CallArgument
}

// CallArgument is what is known of an argument. The zero value may be anything.
type CallArgument struct {
	Constant string // if not empty, the argument is this string

	locals []*localVariable // through which the value came; it is unknown if any is ever assigned
}

// Limits of the search, whose work is not metered.
const (
	queriedBytesMax = 64 << 10 // of the text
	aliasesMax      = 8        // locals through which a value is followed
)

// CallSites returns the calls that the query given to CompileWithCalls has found. If complete is
// false, the chunk may make any calls.
func (c *Chunk) CallSites() (sites []CallSite, complete bool) { return c.callSites, c.hasAllCallSites }

// callFinder walks a syntax tree.
type callFinder struct {
	query         *CallQuery
	functions     []*body // around the current node, outermost first
	initialValues map[*localVariable]CallArgument
	assigned      map[*localVariable]bool
	sites         []CallSite
	failed        bool
}

func findCalls(q *CallQuery, main *body) (sites []CallSite, complete bool) {
	f := callFinder{query: q, initialValues: map[*localVariable]CallArgument{}, assigned: map[*localVariable]bool{}}
	if f.visit(main); f.failed {
		return nil, false
	}
	for _, site := range f.sites {
		for i, arg := range site.Args {
			if slices.ContainsFunc(arg.locals, func(l *localVariable) bool { return f.assigned[l] }) {
				site.Args[i] = CallArgument{}
			}
			site.Args[i].locals = nil
		}
	}
	return f.sites, true
}

func (f *callFinder) visitBlocks(blocks ...*block) {
	for _, b := range blocks {
		for _, s := range b.statements {
			f.visitStatement(s)
		}
	}
}

func (f *callFinder) visitStatement(s statement) {
	switch s := s.(type) {
	case *declaration:
		f.visit(s.values...)
		for i, l := range s.locals[:min(len(s.locals), len(s.values))] {
			f.initialValues[l] = f.valueOf(s.values[i])
		}
	case *functionDeclaration:
		f.visit(s.body)
	case *assignment:
		f.visit(s.values...)
		for _, target := range s.targets {
			f.visitTarget(target)
		}
	case *callStatement:
		f.visit(s.call)
	case *doStatement:
		f.visitBlocks(s.block)
	case *ifStatement:
		f.visit(s.conditions...)
		f.visitBlocks(s.blocks...)
	case *whileLoop:
		f.visit(s.condition)
		f.visitBlocks(s.block)
	case *repeatLoop:
		f.visitBlocks(s.block)
		f.visit(s.until)
	case *numericLoop:
		f.visit(s.start, s.stop, s.step)
		f.visitBlocks(s.block)
	case *genericLoop:
		f.visit(s.values...)
		f.visitBlocks(s.block)
	case *returnStatement:
		f.visit(s.values...)
	case *breakStatement:
	default:
		f.failed = true
	}
}

func (f *callFinder) visitTarget(target expression) {
	if field, ok := target.(*index); ok {
		f.visit(field.object, field.key)
	} else if l := f.localOf(target); l != nil {
		f.assigned[l] = true
	} else {
		f.failed = true
	}
}

// visit examines expressions whose values may end up anywhere.
func (f *callFinder) visit(list ...expression) {
	for _, e := range list {
		switch e := e.(type) {
		case nil, *constant, *localRef, *upvalue, *dots:
		case *global:
			f.failed = f.failed || !isGlobal(e, f.query.SafeGlobals...)
		case *index:
			name := f.libraryField(e)
			if name == "" || slices.Contains(f.query.Functions, name) {
				f.visit(e.object)
			}
			f.visit(e.key)
		case *call:
			f.visitCall(e)
		case *single:
			f.visit(e.of)
		case *unary:
			f.visit(e.of)
		case *binary:
			f.visit(e.left, e.right)
		case *concatChain:
			f.visit(e.parts...)
		case *table:
			for _, it := range e.items {
				f.visit(it.key, it.value)
			}
		case *body:
			f.functions = append(f.functions, e)
			f.visitBlocks(e.block)
			f.functions = f.functions[:len(f.functions)-1]
		default:
			f.failed = true
		}
	}
}

func (f *callFinder) visitCall(c *call) {
	f.visit(c.args...)
	if c.method != nil || !slices.Contains(f.query.Functions, f.libraryField(c.function)) {
		f.visit(c.function)
		return
	}
	site := CallSite{Args: make([]CallArgument, len(c.args))}
	for i, arg := range c.args {
		site.Args[i] = f.valueOf(arg)
	}
	f.sites = append(f.sites, site)
}

// valueOf returns what is known of the value of an expression.
func (f *callFinder) valueOf(e expression) (v CallArgument) {
	switch e := e.(type) {
	case *constant:
		v.Constant, _ = e.value.Text()
	case *localRef, *upvalue:
		if l := f.localOf(e); len(f.initialValues[l].locals) < aliasesMax {
			v = f.initialValues[l]
			v.locals = append(slices.Clip(v.locals), l)
		}
	}
	return v
}

// localOf returns the local variable that an expression names, or nil.
func (f *callFinder) localOf(e expression) *localVariable {
	switch e := e.(type) {
	case *localRef:
		return e.local
	case *upvalue:
		at := e.index
		for _, function := range slices.Backward(f.functions) {
			captured := function.upvalues[at]
			if captured.outerLocal != nil {
				return captured.outerLocal
			}
			at = captured.outerUpvalueIndex
		}
	}
	return nil
}

// libraryField returns the name in "library.name", or "" for any other expression.
func (f *callFinder) libraryField(e expression) (name string) {
	if field, ok := e.(*index); ok && isGlobal(field.object, f.query.Libraries...) {
		if key, ok := field.key.(*constant); ok {
			name, _ = key.value.Text()
		}
	}
	return name
}

func isGlobal(e expression, names ...string) bool {
	g, ok := e.(*global)
	return ok && slices.Contains(names, g.name.text)
}
