package roundtrips

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

const (
	// The nodes are idle when that many checks in a row find them so. Together they outlast the
	// delay of a batch.
	idleChecks    = 3
	checkInterval = time.Millisecond
)

// network carries all traffic between some nodes. While it is stopped, that moves only by step.
type network struct {
	pids []int

	mu          sync.Mutex
	isStopped   bool
	inFlight    []packet
	packetCount int
}

// packet ends its connection if it has no bytes.
type packet struct {
	to    net.Conn
	bytes []byte
}

// proxy returns a port whose connections lead to the target port.
func (n *network) proxy(t *testing.T, target int) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", target))
			if err != nil {
				near.Close()
				continue
			}
			go n.carry(near, far)
			go n.carry(far, near)
		}
	}()
	return fmt.Sprint(listener.Addr().(*net.TCPAddr).Port)
}

func (n *network) carry(from, to net.Conn) {
	for buf, size := make([]byte, 64<<10), 1; size > 0; {
		size, _ = from.Read(buf)
		n.mu.Lock()
		n.packetCount++
		if n.inFlight = append(n.inFlight, packet{to, bytes.Clone(buf[:size])}); !n.isStopped {
			n.deliver()
		}
		n.mu.Unlock()
	}
}

func (n *network) deliver() {
	for _, p := range n.inFlight {
		if _, err := p.to.Write(p.bytes); err != nil || len(p.bytes) == 0 {
			p.to.Close()
		}
	}
	n.inFlight = nil
}

// step delivers what is in flight, and reports whether there was anything. Then the network stops,
// or runs freely.
func (n *network) step(stops bool) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	defer n.deliver()
	n.isStopped = stops
	return len(n.inFlight) > 0
}

// awaitIdle returns when the nodes can do nothing more without the network. A thread that waits for
// a CPU or the disk is not idle, however long that takes.
func (n *network) awaitIdle() {
	for checks, seen := 0, -1; checks < idleChecks; checks++ {
		time.Sleep(checkInterval)
		isBusy := n.hasBusyThread()
		n.mu.Lock()
		if isBusy || n.packetCount != seen {
			checks, seen = 0, n.packetCount
		}
		n.mu.Unlock()
	}
}

func (n *network) hasBusyThread() bool {
	for _, pid := range n.pids {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", pid))
		for _, thread := range threads {
			if stat, _ := os.ReadFile(thread + "/stat"); bytes.Contains(stat, []byte(") R ")) || bytes.Contains(stat, []byte(") D ")) {
				return true
			}
		}
	}
	return false
}
