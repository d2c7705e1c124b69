package mvcc

import (
	"strings"
	"testing"
)

// BenchmarkLoadElement reads cold values of a hash in the order of its fields, and of a list in its
// own.
func BenchmarkLoadElement(b *testing.B) {
	for name, t := range map[string]Type{"hash": Hash, "list": List} {
		b.Run(name, func(b *testing.B) {
			s := newStore(b)
			for i := range 100 {
				apply(b, s, func(tx *Tx) {
					it, ok := tx.Lookup(1, []byte("k"))
					if !ok {
						it = tx.Make(1, []byte("k"), KeyAttrs{Type: t})
					}
					for j := range 100 {
						e := Element{Value: []byte(strings.Repeat("v", 1000))}
						if t == List {
							e.OrderKey = 1<<63 + uint64(i*100+j)
						} else {
							e.Name = []byte{byte(i), byte(j)}
						}
						tx.PutElement(it.KeyHandle, e)
					}
				})
			}
			offloadAll(s)
			s.Flush()
			v := s.View()
			c := v.Collection(must3(v.Lookup(1, []byte("k"))))
			for n := 0; n < b.N; {
				c.Ascend(0, func(e *Element) bool {
					if _, err := c.Load(e); err != nil || e.ColdValueLen == 0 {
						b.Fatal(err)
					}
					n++
					return n < b.N
				})
			}
		})
	}
}
