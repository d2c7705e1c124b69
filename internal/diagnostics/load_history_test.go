package diagnostics

import (
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/resp"
)

func TestLoadHistory(t *testing.T) {
	var f LoadHistory
	at := time.Unix(1000, 0)
	for i := range 2 * fineRingSize {
		f.ticks += loadSampleEvery
		write := int64(i)
		if i%2 == 0 {
			write = -1
		}
		f.add(loadSample{commandsPerSecond: int64(i), commitMicros: write, memoryBytes: 7}, at)
	}
	if n, last := len(f.fineSamples.samples), f.fineSamples.samples[fineRingSize-1]; n != fineRingSize ||
		last.commandsPerSecond != 2*fineRingSize-1 {
		t.Errorf("%d fine figures, the last %+v", n, last)
	}
	if n, last := len(f.longTermSamples.samples),
		f.longTermSamples.samples[len(f.longTermSamples.samples)-1]; n != 2*fineRingSize/samplesPerMean || last != (loadSample{
		commandsPerSecond: 356, commitMicros: 357, memoryBytes: 7,
	}) {
		t.Errorf("%d long figures, the last %+v", n, last)
	}
	if got := string(f.Value(10*time.Second).Append(nil, resp.RESP2)); !strings.HasPrefix(got,
		"*22\r\n$3\r\nnow\r\n:1000000\r\n$4\r\nstep\r\n:5000\r\n"+
			"$8\r\ncommands\r\n*2\r\n:358\r\n:359\r\n"+
			"$8\r\nwrite-us\r\n*2\r\n:-1\r\n:359\r\n$6\r\nmemory\r\n*2\r\n:7\r\n:7\r\n$4\r\ndisk\r\n*2\r\n:0\r\n:0\r\n") {
		t.Errorf("%q", got)
	}
}

func TestLoadHistoryOfACache(t *testing.T) {
	var h LoadHistory
	h.Record(LoadReading{Hits: 10, Misses: 1, Evictions: 5, CountedBytes: 30, DataBytes: 40}, time.Time{})
	h.Record(LoadReading{Hits: 2, Misses: 1, Evictions: 7, CountedBytes: 31, DataBytes: 41}, time.Time{}) // hits were reset
	got := strings.ReplaceAll(string(h.Value(time.Minute).Append(nil, resp.RESP2)), "\r\n", " ")
	for _, want := range []string{"hits-per-minute *2 :120 :-1 ", "misses-per-minute *2 :12 :0 ", "evictions-per-minute *2 :60 :24 ",
		"counted-memory *2 :30 :31 ", "data-size *2 :40 :41 "} {
		if !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
}
