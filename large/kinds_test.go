package large

import (
	"bytes"
	"slices"
	"testing"

	"github.com/redoubt-db/redoubt/command"
)

func TestShortestCallsAreNotLarge(t *testing.T) {
	for _, c := range slices.Concat(command.Families()...) {
		for _, s := range append(c.Sub, c) {
			kind := KindOf(&s)
			if kind.Way(&s, make([][]byte, s.Arity.Min), 10) == Beside || kind != 0 && len(c.Sub) > 0 && c.Name != "XGROUP" {
				t.Errorf("%s %s is of kind %d, or large", c.Name, s.Name, kind)
			}
		}
	}
}

func TestWay(t *testing.T) {
	table := command.NewTable(command.Families()...)
	for line, want := range map[string]Way{
		"SADD s a b": 0, "SADD s a b c": Beside, "HSET h a 1 b 2": 0, "HSET h a 1 b 2 c 3": Beside, "DEL a b c d e": 0,
		"SPOP s 2": 0, "SPOP s 3": Trial, "SPOP 3": 0, "COPY a b": Trial, "EVALSHA x 0": Trial, "BLPOP a b c d 0": 0,
		"BLMPOP 9 1 l LEFT": 0, "BLMPOP 0 1 l LEFT COUNT 3": Trial, "ZMPOP 1 z MIN COUNT 3": Trial, "LMOVEM a b LEFT LEFT COUNT 3 OBO": Trial,
		"XREADGROUP GROUP g c COUNT 2 STREAMS x >": 0, "XREADGROUP GROUP g c STREAMS x >": Trial, "XADD x * a 1 b 2": 0, "XACK x g 1 2 3": Beside,
		"XAUTOCLAIM x g c 9 9": 0, "XAUTOCLAIM x g c 0 0 COUNT 3": Trial, "XAUTOCLAIM x g c 0 0 justid COUNT 3": Trial,
	} {
		args := bytes.Fields([]byte(line))
		if s := table.Lookup(args[0]); KindOf(s).Way(s, args, 2) != want {
			t.Errorf("%s does not take way %d", line, want)
		}
	}
}
