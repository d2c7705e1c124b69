//go:build invariants

package slab

import "testing"

func TestInvariantsDetectMisuse(t *testing.T) {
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
