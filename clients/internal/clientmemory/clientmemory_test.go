package clientmemory

import (
	"math/rand"
	"testing"
)

type client struct{ Use[*client] }

// TestClientMemoryModel compares the size classes with a plain list of clients.
func TestClientMemoryModel(t *testing.T) {
	for seed := range int64(50) {
		rnd := rand.New(rand.NewSource(seed))
		c := &Total[*client]{limitBytes: 1 << 20}
		var all []*client
		for step := range 2000 {
			var e Eviction[*client]
			switch {
			case len(all) < 5 || rnd.Intn(20) == 0:
				s := &client{}
				s.Client = s
				all = append(all, s)
				e, _ = c.Update(&s.Use, 2000)
			case rnd.Intn(20) == 0:
				i := rnd.Intn(len(all))
				c.Remove(&all[i].Use)
				all = append(all[:i], all[i+1:]...)
			case rnd.Intn(20) == 0:
				e = c.SetNoEvict(&all[rnd.Intn(len(all))].Use, rnd.Intn(3) == 0)
			default:
				e, _ = c.Update(&all[rnd.Intn(len(all))].Use, 1<<rnd.Intn(20)+int64(rnd.Intn(100)))
			}
			for _, v := range e.Victims {
				for i, s := range all {
					if s == v {
						all = append(all[:i], all[i+1:]...)
						break
					}
				}
			}
			checkClientMemory(t, c, all, e)
			if t.Failed() {
				t.Fatalf("seed %d step %d", seed, step)
			}
		}
	}
}

// checkClientMemory recounts. No evictable client that remains may be in a larger class than one
// that was evicted.
func checkClientMemory(t *testing.T, c *Total[*client], left []*client, e Eviction[*client]) {
	var total int64
	var clients [clientClasses]int
	largest := -1
	for _, s := range left {
		total += s.countedBytes
		if !s.noEvict {
			class := clientClass(s.countedBytes)
			clients[class]++
			largest = max(largest, class)
		}
	}
	if total != c.totalBytes {
		t.Errorf("total %d, want %d", c.totalBytes, total)
	}
	for class := range clients {
		if c.sizeClasses[class].clientCount != clients[class] {
			t.Errorf("class %d has %d clients, want %d", class, c.sizeClasses[class].clientCount, clients[class])
		}
	}
	for _, v := range e.Victims {
		if clientClass(v.countedBytes) < largest {
			t.Errorf("closed one of class %d while there is one of %d", clientClass(v.countedBytes), largest)
		}
	}
	if len(e.Victims) > 0 && total+e.Victims[len(e.Victims)-1].countedBytes < c.limitBytes {
		t.Errorf("closed one more than was needed")
	}
	if largest >= 0 && total >= c.limitBytes && len(e.Victims) > 0 {
		t.Errorf("%d bytes are left, limit %d", total, c.limitBytes)
	}
}
