package lint

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"go/ast"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// The results of Go's library are part of the log's meaning, and no semantics version can select
// those of an earlier Go. The other tests build old releases with today's Go, so they cannot see a
// change. This file lists the calls that the core makes, and compares their results with a record.

var rewriteToolchain = flag.Bool("rewrite", false, "write "+toolchainGolden)

const toolchainGolden = "testdata/toolchain.txt"

// usedByCore are the folders besides core whose results reach the state.
var usedByCore = []string{"acl", "rdb", "resp", "internal/dot", "internal/exact", "internal/glob"}

// needNoSample are the names that a release of Go cannot change.
const needNoSample = `math.Abs math.Copysign math.Float32bits math.Float32frombits math.Float64bits math.Float64frombits math.Inf
	math.IsInf math.IsNaN math.NaN math.Signbit math.Ln2 math.Pi math.Sqrt2 math.SmallestNonzeroFloat64
	strconv.AppendBool strconv.AppendInt strconv.AppendUint strconv.FormatInt strconv.FormatUint strconv.Itoa strconv.ErrRange
	strconv.ErrSyntax`

// onlyEstimates calls functions that differ between machines, and allows for their errors.
const onlyEstimates = "internal/geo/estimate.go"

// isSensitive reports whether a name of a package depends on Unicode or on floating point.
func isSensitive(pkg, name string) bool {
	switch pkg {
	case "math":
		return !strings.HasPrefix(name, "Max") && !strings.HasPrefix(name, "Min") || name == "Max" || name == "Min"
	case "math/big", "regexp", "regexp/syntax", "strconv", "unicode":
		return true
	case "strings", "bytes":
		return strings.HasPrefix(name, "To") || slices.Contains([]string{"EqualFold", "Fields", "FieldsSeq", "TrimSpace"}, name)
	}
	return false
}

func TestToolchainCallsAreSampled(t *testing.T) {
	listed := strings.Fields(needNoSample)
	for _, s := range toolchainSamples {
		listed = append(listed, strings.Fields(s.covers)...)
	}
	for _, s := range sources(t) {
		if s.test || s.name == onlyEstimates || !under(s.dir, core) && !under(s.dir, usedByCore) {
			continue
		}
		for _, spec := range s.Imports {
			pkg, _ := strconv.Unquote(spec.Path.Value)
			ast.Inspect(s.File, func(n ast.Node) bool {
				sel, ok := n.(*ast.SelectorExpr)
				if ok && isSensitive(pkg, sel.Sel.Name) && selects(n, path.Base(pkg), sel.Sel.Name) {
					if name := path.Base(pkg) + "." + sel.Sel.Name; !slices.Contains(listed, name) {
						t.Errorf("%s: %s needs a sample in toolchainSamples", s.at(n), name)
					}
				}
				return true
			})
		}
	}
}

func TestToolchainGivesRecordedResults(t *testing.T) {
	var lines []string
	for _, s := range toolchainSamples {
		sum, count := sha256.New(), 0
		s.run(rand.New(rand.NewPCG(1, 1)), func(results ...any) {
			fmt.Fprintln(sum, results...)
			count++
		})
		lines = append(lines, fmt.Sprintf("%x %7d %s\n", sum.Sum(nil)[:12], count, s.name))
	}
	if *rewriteToolchain {
		if err := os.WriteFile(toolchainGolden, []byte(strings.Join(lines, "")), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	recorded, err := os.ReadFile(toolchainGolden)
	if err != nil {
		t.Fatal(err)
	}
	for i, line := range lines {
		if !strings.Contains(string(recorded), line) {
			t.Errorf("this Go has other results for %s: see docs/design/extending.md", toolchainSamples[i].name)
		}
	}
}
