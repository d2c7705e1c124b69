package interest

import "testing"

func TestExpectedIndex(t *testing.T) {
	var c ClientCaches[string]
	key := []byte("key")
	before, after, other := c.Join("read before"), c.Join("read after"), c.Join("other keys")
	prefixBefore, prefixAfter := c.Join("prefix before"), c.Join("prefix after")
	want := func(index uint64, caches ...*ClientCache[string]) {
		t.Helper()
		for _, cache := range caches {
			if got := c.ExpectedIndex(cache); got != index {
				t.Errorf("%s: expects entry %d, want %d", cache.Owner, got, index)
			}
		}
	}
	c.RememberKeys(before, [][]byte{key})
	c.RememberKeys(other, [][]byte{[]byte("other")})
	c.Set(prefixBefore, true, false, []string{"k"})
	c.ExpectWrite(7, key)
	c.Remember(after, [][]byte{key}, []int{0})
	c.Set(prefixAfter, true, false, []string{"ke"})
	want(7, before, after, prefixBefore, prefixAfter)
	want(0, other)
	c.ExpectAnyWrite(8)
	want(8, before, other)
	for range expectingCachesMax {
		c.RememberKeys(c.Join(""), [][]byte{key})
	}
	c.ExpectWrite(9, key)
	want(9, before, other)
}
