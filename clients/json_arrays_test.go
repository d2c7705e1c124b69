package clients

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// TestJSONArrayIndexes tries every index around the bounds of short arrays, against a slice.
func TestJSONArrayIndexes(t *testing.T) {
	t.Parallel()
	c := startNode(t).dial(t)
	text := func(items []string) string { return "[" + strings.Join(items, ",") + "]" }
	for n := 1; n <= 3; n++ {
		items := []string{"0", "1", "2"}[:n]
		check := func(line string, want []string) {
			c.sendAll("JSON.SET k $ "+text(items), line, "JSON.GET k .")
			c.Expect("+ OK")
			if reply, got := c.Next(), c.Next(); got != "$ "+text(want) {
				t.Errorf("%s on %s = %s, and leaves %s; want %s", line, items, reply, got, want)
			}
		}
		for index := -n - 1; index <= n+1; index++ {
			at, inserted := index, items
			if index < 0 {
				at += n
			}
			if 0 <= at && at <= n {
				inserted = slices.Insert(slices.Clone(items), at, "9")
			}
			nearest := min(max(at, 0), n-1)
			check(fmt.Sprintf("JSON.ARRINSERT k $ %d 9", index), inserted)
			check(fmt.Sprintf("JSON.ARRPOP k $ %d", index), slices.Delete(slices.Clone(items), nearest, nearest+1))
			check(fmt.Sprintf("JSON.ARRTRIM k $ %d -1", index), items[min(max(at, 0), n):])
			check(fmt.Sprintf("JSON.ARRTRIM k $ 0 %d", index), items[:nearest+1])
		}
	}
}
