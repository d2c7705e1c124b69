package clients

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"runtime"
	"strings"
	"testing"
)

// Buffers that grow from nothing for each pipeline allocate ten times the size of its replies.
func TestLargeReadsAfterAWriteReuseTheirBuffers(t *testing.T) {
	const reads, valueBytes = 20, 100_000
	n := startNode(t)
	c, want := n.stepped(t), []byte("+OK\r\n")
	writer, pipeline := n.dial(t), "SET small v"
	for i := range reads {
		value := strings.Repeat(string(rune('a'+i)), valueBytes)
		writer.Want(fmt.Sprint("SET ", i, " ", value), "OK")
		pipeline, want = fmt.Sprint(pipeline, "; GET ", i), fmt.Appendf(want, "$%d\r\n%s\r\n", valueBytes, value)
	}
	allocatedMin := uint64(math.MaxUint64)
	for range 30 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		c.receive(pipeline)
		c.runUntil("all replies are sent", func() bool { return c.socket.Len() >= len(want) })
		runtime.ReadMemStats(&after)
		if got, _ := io.ReadAll(c.socket); !bytes.Equal(got, want) {
			t.Fatal("the replies are not the values")
		}
		allocatedMin = min(allocatedMin, after.TotalAlloc-before.TotalAlloc)
	}
	if allocatedMin > reads*valueBytes/2 {
		t.Errorf("replies of %d bytes allocate %d bytes", len(want), allocatedMin)
	}
}
