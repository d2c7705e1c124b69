package clients

import "testing"

// TestSlowSessionCommandsInMulti: too many of them abort the transaction, including its SELECT and
// its writes.
func TestSlowSessionCommandsInMulti(t *testing.T) {
	n := startNode(t)
	c, w := n.dial(t), n.dial(t)
	block := [][]string{{"MULTI"}, {"SELECT", "1"}, {"SET", "k", "v"}}
	for range 1000 {
		block = append(block, []string{"COMMAND", "DOCS"})
	}
	for _, args := range block {
		w.Send(args...)
		if _, err := w.Read(); err != nil {
			t.Fatal(err)
		}
	}
	w.Send("EXEC")
	w.Expect("- EXECABORT Transaction discarded because of: " + string(errExecTooCostly.Text()[len("ERR "):]))
	w.Send("SET", "other", "v")
	w.Expect("+ OK")
	c.Want("GET other", `"v"`)
	c.Want("SELECT 1", "OK")
	c.Want("GET k", "(nil)")
}
