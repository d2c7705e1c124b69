package clients

import "testing"

// TestSlowSessionCommandsInMulti: they are refused from some point on, while SELECT and the writes of the block still run.
func TestSlowSessionCommandsInMulti(t *testing.T) {
	n := startNode(t)
	c, w := n.dial(t), n.wire(t)
	block := [][]string{{"MULTI"}}
	for range 1000 {
		block = append(block, []string{"COMMAND", "DOCS"})
	}
	for _, args := range append(block, []string{"SELECT", "1"}, []string{"SET", "k", "v"}) {
		w.Send(args...)
		if _, err := w.Read(); err != nil {
			t.Fatal(err)
		}
	}
	w.Send("EXEC")
	r, err := w.Read()
	if err != nil || len(r.Elems) != 1002 {
		t.Fatalf("EXEC has %d replies, %v", len(r.Elems), err)
	}
	if len(r.Elems[slotsFree-1].Elems) == 0 || r.Elems[999].Text != string(errSlots.Text()) {
		t.Errorf("the replies are %.100s ... %.100s", r.Elems[slotsFree-1], r.Elems[999])
	}
	c.Want("SELECT 1", "OK")
	c.Want("GET k", `"v"`)
}
