package diagnostics

import (
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/resp"
)

func TestFigures(t *testing.T) {
	var f Figures
	at := time.Unix(1000, 0)
	for i := range 2 * figuresFine {
		f.turns += figuresEvery
		write := int64(i)
		if i%2 == 0 {
			write = -1
		}
		f.add(figure{commands: int64(i), write: write, memory: 7}, at)
	}
	if n, last := len(f.fine.list), f.fine.list[figuresFine-1]; n != figuresFine || last.commands != 2*figuresFine-1 {
		t.Errorf("%d fine figures, the last %+v", n, last)
	}
	if n, last := len(f.long.list), f.long.list[len(f.long.list)-1]; n != 2*figuresFine/figuresMean || last != (figure{commands: 356, write: 357, memory: 7}) {
		t.Errorf("%d long figures, the last %+v", n, last)
	}
	if got := string(f.Value(10*time.Second).Append(nil, resp.RESP2)); got != "*12\r\n$3\r\nnow\r\n:1000000\r\n$4\r\nstep\r\n:5000\r\n$8\r\ncommands\r\n*2\r\n:358\r\n:359\r\n"+
		"$8\r\nwrite-us\r\n*2\r\n:-1\r\n:359\r\n$6\r\nmemory\r\n*2\r\n:7\r\n:7\r\n$4\r\ndisk\r\n*2\r\n:0\r\n:0\r\n" {
		t.Errorf("%q", got)
	}
}
