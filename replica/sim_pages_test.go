package replica

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// With simOptions.hasPages, clients also store values that are long enough to stay in the log.

const (
	simPages           = 12
	simLogFileBytesMax = 24 << 10 // a few values outlive that, and segments have 16 kB
)

func simPageKey(page int) string { return fmt.Sprint("page", page) }

func (p *simProcess) writePage() {
	key := simPageKey(p.Rand.IntN(simPages))
	p.submitInternal("SET", key, strings.Repeat(fmt.Sprintf("%s %08x;", key, p.Rand.Uint32()), 100))
}

// checkPages reads all pages from the disk. Hashes show that they are the newest versions.
func (p *simProcess) checkPages() {
	p.machine.Offload(1<<30, 1000)
	for page := range simPages {
		key := simPageKey(page)
		reply := simulate.Read(p.machine, simCommands, simulate.Args("GET", key))
		value := simulate.BulkOf(reply)
		isWhole := bytes.HasPrefix(value, []byte(key+" ")) && bytes.Equal(value, bytes.Repeat(value[:len(value)/100], 100))
		if !isWhole && string(reply) != "$-1\r\n" {
			p.Failf("member %d has %.100q for %s", p.id, reply, key)
		}
	}
}

// moveLogValues is the task of package server. A disk fault may end the process before its flush.
func (p *simProcess) moveLogValues() {
	p.later(p.Around(simElection/2), p.moveLogValues)
	p.checkPages()
	moved, err := p.machine.MoveLogValues(nil)
	if p.isDead {
		return
	}
	if p.Must(err); moved {
		p.segmentsMoved++
		p.onMoment(p.simMember)
	}
}

func TestSimulationOfPages(t *testing.T) {
	moved := 0
	for seed := range uint64(4) {
		simCampaign.Play(t, seed+1, func(r *simulate.Run) {
			g := newSimGroup(r, simOptions{voters: simulate.Pick(r, 1, 3, 3), deferSyncs: true, resume: true, hasPages: true})
			defer g.close()
			g.runFaults()
			moved += g.segmentsMoved
		})
	}
	if moved < 20 {
		t.Errorf("only %d segments were given up", moved)
	}
}
