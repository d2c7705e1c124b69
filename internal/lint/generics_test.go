package lint

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// A package that names a type compiles the methods of every generic type that can be reached from
// it, also through unexported fields and the signatures of unexported methods. A *pebble.DB costs
// each such package two seconds. An interface ends the path: see mvcc/opaque.go.
//
// genericMethodsMax is how many such methods of other modules one exported name may reach. One
// btree has 47. Those of the standard library and our own are few or small, and do not count.
const genericMethodsMax = 10

func TestExportedNamesReachFewGenerics(t *testing.T) {
	list := exec.Command("go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}", "./cmd/redoubt")
	list.Dir = root
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	archives := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, archive, _ := strings.Cut(strings.TrimSpace(line), " ")
		archives[path] = archive
	}
	packages := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(archives[path]) })
	for _, path := range slices.Sorted(maps.Keys(archives)) {
		if !strings.HasPrefix(path, module) {
			continue
		}
		p, err := packages.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range p.Scope().Names() {
			if !token.IsExported(name) {
				continue
			}
			if count, paths := genericMethodsOf(p.Scope().Lookup(name).Type()); count > genericMethodsMax {
				t.Errorf("%s.%s reaches %d methods of other modules' generics, want at most %d:\n%s",
					p.Name(), name, count, genericMethodsMax, strings.Join(paths, "\n"))
			}
		}
	}
}

func isOfOtherModule(p *types.Package) bool {
	host, _, _ := strings.Cut(p.Path(), "/")
	return strings.Contains(host, ".") && !strings.HasPrefix(p.Path(), module)
}

// genericMethodsOf counts the methods of other modules' generic types that can be reached from a
// type. It also returns a shortest path to each of those types.
func genericMethodsOf(start types.Type) (count int, paths []string) {
	type step struct {
		to   types.Type
		path string
	}
	seen := map[string]bool{}
	for queue := []step{{start, ""}}; len(queue) > 0; queue = queue[1:] {
		path := queue[0].path
		follow := func(to types.Type, name string) { queue = append(queue, step{to, path + name}) }
		switch t := types.Unalias(queue[0].to).(type) {
		case *types.Named:
			if seen[t.String()] {
				continue
			}
			seen[t.String()] = true
			if t.TypeArgs().Len() > 0 && t.NumMethods() > 0 && isOfOtherModule(t.Obj().Pkg()) {
				count += t.NumMethods()
				paths = append(paths, fmt.Sprintf("%s: %d of %s", path, t.NumMethods(), types.TypeString(t, (*types.Package).Name)))
			}
			follow(t.Underlying(), "")
			for argument := range t.TypeArgs().Types() {
				follow(argument, "[]")
			}
			for method := range t.Methods() {
				follow(method.Type(), "."+method.Name()+"()")
			}
		case *types.Struct:
			for field := range t.Fields() {
				follow(field.Type(), "."+field.Name())
			}
		case *types.Interface:
			for method := range t.Methods() {
				follow(method.Type(), "."+method.Name()+"()")
			}
		case *types.Signature:
			for _, v := range slices.AppendSeq(slices.Collect(t.Params().Variables()), t.Results().Variables()) {
				follow(v.Type(), "")
			}
		case *types.Map:
			follow(t.Key(), "")
			follow(t.Elem(), "")
		case interface{ Elem() types.Type }:
			follow(t.Elem(), "")
		}
	}
	return count, paths
}
