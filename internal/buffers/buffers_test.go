package buffers

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/redoubt-db/redoubt/internal/invariants"
	_ "github.com/redoubt-db/redoubt/test/lib/race"
)

func TestMemoryIsReusedAfterTheLastReference(t *testing.T) {
	var p Pool
	b := p.Get(100_000)
	clear(b.Bytes)
	b.Retain().Release()
	if p.Spare(100_000) != nil || bytes.Count(b.Bytes, []byte{0}) != len(b.Bytes) {
		t.Fatal("a buffer with a reference was given up")
	}
	b.Release()
	if invariants.Enabled && bytes.Count(b.Bytes, []byte{releasedByte}) != len(b.Bytes) {
		t.Error("a released buffer was not overwritten")
	}
	if p.Spare(len(b.Bytes)+1) != nil || p.Spare(len(b.Bytes)/2-1) != nil {
		t.Error("a spare is too short, or too long")
	}
	if next := p.Get(90_000); &next.Bytes[0] != &b.Bytes[0] {
		t.Error("the memory was not reused")
	}
	for name, misuse := range map[string]func(*Buffer){"Retain": func(b *Buffer) { b.Retain() }, "Release": (*Buffer).Release} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("%s accepts a released buffer", name)
				}
			}()
			b := p.Get(bytesMin)
			b.Release()
			misuse(b)
		}()
	}
}

func TestPoolIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Pool
		for _, size := range []int{BytesMax + 1, BytesMax} {
			if p.Put(make([]byte, size)); (p.Spare(size) != nil) != (size == BytesMax) {
				t.Errorf("a buffer of %d bytes is treated wrongly", size)
			}
		}
		random := rand.New(rand.NewPCG(1, 1))
		for i := range 200 {
			p.Put(make([]byte, bytesMin+random.IntN(1<<20>>(i/100*10))))
			total := 0
			for _, b := range p.free {
				total += cap(b)
			}
			if total != p.freeBytes || total > freeBytesMax || len(p.free) > freeMax {
				t.Fatalf("%d buffers have %d bytes, and %d are counted", len(p.free), total, p.freeBytes)
			}
		}
		synctest.Sleep(idleMax)
		if p.Spare(bytesMin) == nil {
			t.Error("the pool was emptied too early")
		}
		synctest.Sleep(idleMax)
		if p.Spare(bytesMin) != nil {
			t.Error("an idle pool keeps its memory")
		}
	})
}
