package bigkeys

import (
	"strconv"
	"testing"
)

// TestTrims: to cut off most of a list or stream is quick, and its memory is freed in steps.
func TestTrims(t *testing.T) { checkSteps(t, trimBigKeys) }

func trimBigKeys(h *host) {
	for _, trim := range []struct {
		add  []string
		trim []string
	}{
		{[]string{"RPUSH", "list", ""}, []string{"LTRIM", "list", "-10", "-1"}},
		{[]string{"XADD", "stream", "*", "field", ""}, []string{"XTRIM", "stream", "MAXLEN", "10"}},
		{[]string{"XADD", "stream", "*", "field", ""}, []string{"XADD", "stream", "MAXLEN", "10", "*", "field", "value"}},
	} {
		h.each(trim.add)
		h.settle("compaction before " + trim.trim[0])
		h.measureDuring(trim.trim[0], func() {
			h.do(trim.trim...)
			h.waitCompacted()
		})
	}
}

// each sends a command as often as there are to be elements, each time with another last word.
func (h *host) each(command []string) {
	h.t.Helper()
	c := h.dial()
	for i := 0; i < *elements; i += perFill {
		n := min(perFill, *elements-i)
		for j := range n {
			command[len(command)-1] = "v" + strconv.Itoa(i+j)
			c.Append(command...)
		}
		if err := c.Flush(); err != nil {
			h.t.Fatal(err)
		}
		for range n {
			if r, err := c.Read(); err != nil || r.Err() != nil {
				h.t.Fatal(r, err)
			}
		}
	}
}
