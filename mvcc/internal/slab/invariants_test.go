package slab

import (
	"testing"

	"github.com/redoubt-db/redoubt/internal/invariants"
	"github.com/redoubt-db/redoubt/test/lib/need"
)

func TestInvariantsDetectMisuse(t *testing.T) {
	if !invariants.Enabled {
		need.Missing(t, "the assertions are off: use `make test` or -tags invariants")
	}
	for name, misuse := range map[string]func(a *Arena, freed SlotRef){
		"a second free":        func(a *Arena, freed SlotRef) { a.Free(freed) },
		"a free inside a slot": func(a *Arena, freed SlotRef) { a.Free(freed + 1) },
		"a write after free": func(a *Arena, freed SlotRef) {
			copy(a.Bytes(freed, 4), "data")
			a.Alloc(32)
			a.Alloc(32)
		},
	} {
		t.Run(name, func(t *testing.T) {
			a := New(Options{UseGoHeap: true})
			a.Alloc(32)
			freed := a.Alloc(32)
			a.Free(freed)
			defer func() {
				if _, ok := recover().(string); !ok {
					t.Error("it was not detected")
				}
			}()
			misuse(a, freed)
		})
	}
}
