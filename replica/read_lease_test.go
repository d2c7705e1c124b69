package replica

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// TestReadsDoNotWaitForTheDisk blocks the disks of all members with an uncommitted write.
func TestReadsDoNotWaitForTheDisk(t *testing.T) {
	var gates []*gate
	g := openVoters(t, func(o *Options) {
		gates = append(gates, &gate{reached: make(chan struct{}), opens: make(chan struct{})})
		o.FS, o.RaftDir = gates[len(gates)-1].disk(), "/raft"
	})
	proposeAll(t, g.replicas[0], []string{"a"})
	for i, r := range g.replicas {
		awaitLog(t, r, g.machine(i), []string{"a"})
	}
	for _, disk := range gates {
		disk.shut.Store(true)
		defer close(disk.opens)
	}
	g.replicas[0].propose([]byte("b"), false, testTimeout, func(error) {})
	for _, disk := range gates {
		await(t, disk.reached)
	}
	for _, r := range g.replicas {
		if err := readNow(t, r); err != nil {
			t.Errorf("a read while the disks are blocked: %v", err)
		}
	}
}

// TestLeases checks that all members get leases, see each other's writes with them, and can
// transfer the leadership long before their promises end.
func TestLeases(t *testing.T) {
	g := openVoters(t, func(*Options) {})
	for _, r := range g.replicas {
		r.SetLeases(true)
	}
	written := 0
	for leader := range 2 {
		start := time.Now()
		if err := g.replicas[0].Transfer(soon(t), g.replicas[leader].ID()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took > need.Latency(g.replicas[0].electionTimeout()/2) {
			t.Errorf("the transfer took %v", took)
		}
		process.Eventually(t, func() error {
			for i, r := range g.replicas {
				if !r.IsCurrent() {
					return fmt.Errorf("member %d does not read locally", i)
				}
			}
			return nil
		})
		for range 30 {
			proposeAll(t, g.replicas[written%3], []string{"x"})
			written++
			for i, r := range g.replicas {
				if !r.IsCurrent() {
					if err := readNow(t, r); err != nil {
						t.Fatal(err)
					}
				}
				if got := len(g.machine(i).log()); got != written {
					t.Fatalf("member %d reads %d writes, want %d", i, got, written)
				}
			}
		}
	}
	if text, err := os.ReadFile(filepath.Join(g.options[2].RaftDir, promiseName)); string(text) != "16s\n" {
		t.Errorf("the stored promise is %q (%v), want 16s", text, err)
	}
}
