package memory

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// usualExtraBytes is what the examples allow for 1,000 connections with TLS, and for overload.
const usualExtraBytes = 1000*TLSConnectionBytes + OverloadBytes

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile("../../" + path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestManualHasTheFormula(t *testing.T) {
	terms := func(f Formula) string {
		return fmt.Sprintf("%.2f × `maxmemory` + %d MB", float64(f.Percent)/100, f.BaseBytes>>20)
	}
	row := func(part string, f Formula) string {
		rounded := (f.ProcessBytes(1<<30)>>20 + 5) / 10 * 10
		return fmt.Sprintf("%s | %s | %d,%03d MB |", part, terms(f), rounded/1000, rounded%1000)
	}
	manual := strings.Join(strings.Fields(readFile(t, "docs/memory.md")), " ")
	for _, want := range []string{
		row("keep their sizes", StableSizes),
		row("change over time", ChangingSizes),
		row("change during a bulk load", ChangingSizesInBulkLoad),
		fmt.Sprintf("| %d kB each, or %d kB with TLS | %d MB for 1,000 with TLS |", ConnectionBytes>>10, TLSConnectionBytes>>10,
			(1000*TLSConnectionBytes+1<<19)>>20),
		fmt.Sprintf("(overload.md) | %[1]d MB | %[1]d MB |", OverloadBytes>>20),
		fmt.Sprintf("| %d × the largest one | %d MB for values of 20 MB |", LargeValueCopies, LargeValueCopies*20),
		fmt.Sprintf("needs %d times the size of all that are in flight", InFlightCopies),
	} {
		if !strings.Contains(manual, want) {
			t.Errorf("docs/memory.md lacks %q", want)
		}
	}
}

// Each pattern finds a size in the file.
func TestExamplesLeaveEnoughMemory(t *testing.T) {
	const yamlMaxmemory, requests, limits = `  maxmemory: (\d+)(\w)`, `requests: .*memory: (\d+)(\w)`, `limits: .*memory: (\d+)(\w)`
	for _, c := range []struct {
		path, maxmemory, memory string
		formula                 Formula
	}{
		{"dist/helm/cache.yaml", yamlMaxmemory, requests, StableSizes},
		{"dist/helm/cache.yaml", yamlMaxmemory, limits, ChangingSizesInBulkLoad},
		{"docs/kubernetes.md", yamlMaxmemory, limits, ChangingSizesInBulkLoad},
		{"dist/helm/redoubt/values.yaml", `such as maxmemory: (\d+)(\w)`, limits, ChangingSizesInBulkLoad},
		{"dist/cache.conf", `\nmaxmemory (\d+)(\w)`, `give each member (\d+) (\w)B of memory`, ChangingSizesInBulkLoad},
		{"docs/memory.md", "With `maxmemory (\\d+)(\\w)", `\*\*(\d+) (\w)B\*\* covers all three`, ChangingSizesInBulkLoad},
	} {
		size := func(pattern string) int64 {
			match := regexp.MustCompile(pattern).FindStringSubmatch(readFile(t, c.path))
			if match == nil {
				t.Fatalf("%s has nothing like %q", c.path, pattern)
			}
			n, _ := strconv.ParseInt(match[1], 10, 64)
			return n << map[string]int{"M": 20, "G": 30}[strings.ToUpper(match[2])]
		}
		if need, has := c.formula.ProcessBytes(size(c.maxmemory))+usualExtraBytes, size(c.memory); has < need {
			t.Errorf("%s gives %d MB to a node that needs %d", c.path, has>>20, need>>20)
		}
	}
}

func TestAdvisedPercentagesFit(t *testing.T) {
	const advice, memory = "From 2 GB on, 50 % suits all three cases, and 70 % the first.", 2 << 30
	if !strings.Contains(readFile(t, "docs/memory.md"), advice) {
		t.Errorf("docs/memory.md lacks %q", advice)
	}
	for percent, f := range map[int64]Formula{50: ChangingSizesInBulkLoad, 70: StableSizes} {
		if need := f.ProcessBytes(memory/100*percent) + usualExtraBytes; need > memory {
			t.Errorf("%d %% of 2 GB needs %d MB", percent, need>>20)
		}
	}
}
