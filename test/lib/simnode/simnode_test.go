package simnode

import (
	"testing"
	"time"
)

func TestGroupOutlivesEachFault(t *testing.T) {
	Run(t, func(w *World) {
		nodes := w.StartGroup(3)
		for i, fault := range []func(*Node){
			(*Node).Stop, (*Node).Kill, (*Node).PowerLoss, (*Node).Freeze,
			func(n *Node) { w.Cut(n) },
			func(n *Node) { n.Kill(); n.LoseDisk() },
		} {
			victim, other := nodes[i%3], nodes[(i+1)%3]
			fault(victim)
			if got := other.Must("INCR", "count").Int; got != int64(i+1) {
				w.T.Fatalf("INCR during fault %d = %d", i, got)
			}
			victim.Thaw()
			w.Network.Heal()
			victim.Start()
			victim.AwaitReady()
			w.Advance(2 * time.Second)
			if got, want := victim.Must("GET", "count").Text, other.Must("GET", "count").Text; got != want {
				w.T.Fatalf("GET after fault %d = %s, want %s", i, got, want)
			}
		}
	})
}

func TestOnlyPowerLossUndoesUnsyncedWrites(t *testing.T) {
	Run(t, func(w *World) {
		n := w.StartGroup(1, "--durability", "replicated")[0]
		for _, c := range []struct {
			fault  func()
			exists int64
		}{{n.Kill, 1}, {n.PowerLoss, 0}} {
			n.Must("DEL", "k")
			w.Advance(time.Second)
			n.Must("SET", "other", "v")
			w.Advance(time.Millisecond)
			n.Must("SET", "k", "v")
			c.fault()
			n.Start()
			n.AwaitReady()
			if got := n.Must("EXISTS", "k").Int; got != c.exists {
				w.T.Errorf("EXISTS = %d, want %d", got, c.exists)
			}
		}
	})
}
