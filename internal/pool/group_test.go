package pool

import (
	"fmt"
	"strings"
	"testing"
)

func TestGroupPassesPanicToWait(t *testing.T) {
	defer func() {
		if text := fmt.Sprint(recover()); !strings.HasPrefix(text, "boom") || !strings.Contains(text, "group_test.go") {
			t.Errorf("Wait panics with %s", text)
		}
	}()
	var g Group
	g.Go(func() { panic("boom") })
	g.Go(func() {})
	g.Wait()
}
