package replica

import (
	"fmt"
	"iter"
	"log"
	"math/rand/v2"
	"os"
	"sync"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// exampleMachine holds one word. Its entries are text: a kind, a number, and a word.
type exampleMachine struct {
	Machine   // the methods for files and snapshots
	batcher   func() *Batcher[chan error]
	lastBatch uint64
	word      string
}

func (m *exampleMachine) Apply(entries iter.Seq2[uint64, []byte]) error {
	const incarnation = 1 // a real machine issues the next one for each new nonce
	for _, entry := range entries {
		var kind, word string
		var number uint64
		if _, err := fmt.Sscan(string(entry), &kind, &number, &word); err != nil {
			return err
		}
		if kind == "incarnate" {
			m.batcher().Incarnated(number, incarnation)
		} else if number == m.lastBatch+1 { // a batch may be in the log twice
			m.lastBatch, m.word = number, word
			if _, isOwn := m.batcher().InFlight(incarnation, number); isOwn {
				m.batcher().Applied(number) // calls OnDecided
			}
		}
	}
	return nil
}

func Example() {
	dir, err := os.MkdirTemp("", "replica")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	port, err := process.FreePort()
	if err != nil {
		log.Fatal(err)
	}
	machine := &exampleMachine{Machine: newCounting()}
	var rep *Replica
	machine.batcher = sync.OnceValue(func() *Batcher[chan error] { // Apply may need it before NewBatcher has returned
		return NewBatcher(rep, BatcherOptions[chan error]{
			EncodeIncarnation: func(_, nonce uint64) []byte { return fmt.Appendf(nil, "incarnate %d -", nonce) },
			EncodeHeader: func(dst []byte, h BatchHeader) []byte {
				return fmt.Appendf(dst, "set %d ", h.Number)
			},
			LogTimeMillis: func() int64 { return 0 },
			RandomSeed:    rand.Uint64,
			OnDecided:     func(b *Batch[chan error], err error) { b.LocalState <- err },
		})
	})
	rep, err = Open(Options{RaftDir: dir, MachineDir: dir, AdvertisedAddress: fmt.Sprint("127.0.0.1:", port), Machine: machine})
	if err != nil {
		log.Fatal(err)
	}
	defer rep.Close()
	batcher := machine.batcher()
	defer batcher.Close() // before the replica
	<-batcher.Ready()     // there is a leader, and the log is replayed

	done := make(chan error, 1)
	batch := batcher.OpenFor(len("hello")) // from any goroutine
	batch.EncodedRequests = append(batch.EncodedRequests, "hello"...)
	batch.RequestCount++
	batch.LocalState = done
	batcher.Done()
	fmt.Println("write:", <-done)

	rep.ReadIndex(func(err error) { done <- err })
	if <-done == nil {
		fmt.Println("read:", machine.word)
	}
	// Output:
	// write: <nil>
	// read: hello
}
