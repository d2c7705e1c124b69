package clients

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/clients/internal/replyqueue"
)

// TestLargeReadBatches: connections request more in one iteration than is built at a time,
// alternating small and large values. Each gets its own replies in order, whichever client had the
// buffer before.
func TestLargeReadBatches(t *testing.T) {
	const conns, rounds, each = 4, 5, 120
	n := startNode(t)
	c := n.dial(t)
	for k := range conns {
		c.Want(fmt.Sprintf("SET big:%d %s", k, strings.Repeat(string(rune('a'+k)), 6000)), "OK")
	}
	wires := make([]*testClient, conns)
	for k := range wires {
		wires[k] = n.dial(t)
	}
	for range rounds {
		for k, w := range wires {
			for i := range each {
				w.Append("GET", fmt.Sprintf("big:%d", k))
				w.Append("ECHO", fmt.Sprintf("%d.%d", k, i))
			}
			w.Send("PING")
		}
		for k, w := range wires {
			for i := range each {
				big, err := w.Read()
				if err != nil || big.Text != strings.Repeat(string(rune('a'+k)), 6000) {
					t.Fatalf("connection %d, reply %d: %d bytes, %v", k, i, len(big.Text), err)
				}
				if small, err := w.Read(); err != nil || small.Text != fmt.Sprintf("%d.%d", k, i) {
					t.Fatalf("connection %d, reply %d: %s, %v", k, i, small, err)
				}
			}
			if pong, err := w.Read(); err != nil || pong.Text != "PONG" {
				t.Fatalf("PING = %s, %v", pong, err)
			}
		}
	}
	result := make(chan int)
	n.loops[0].post(func() {
		largest := 0
		for _, b := range *fieldOf[[][]byte](&n.loops[0].spareReplyBuffers, "buffers") {
			largest = max(largest, cap(b))
		}
		result <- largest
	})
	if largest := <-result; largest <= replyqueue.KeepMax || largest > spareReplyBytesMax {
		t.Errorf("the largest buffer kept has %d bytes", largest)
	}
}
