package command

import (
	"time"

	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/search"
)

func ftHybrid(c *ReadCall) (resp.Value, error) {
	return c.readIndex(c.noSuchIndex(), func(x *search.Index, source search.Source) (resp.Value, error) {
		return c.hybrid(x, source, func(h *search.Hybrid) (int, [][]search.Property, error) { return h.Run(source) })
	})
}

func hybridPart(c *ReadCall, x *search.Index, source search.Source, all *search.Statistics) (search.Part, error) {
	h, err := search.ParseHybrid(x, c.From(2), source)
	if err != nil {
		return search.Part{}, err
	}
	return h.Part(source, all), nil
}

func mergeHybrid(c *ReadCall, x *search.Index, source search.Source, parts []search.Part) (resp.Value, error) {
	return c.hybrid(x, source, func(h *search.Hybrid) (int, [][]search.Property, error) { return h.Merge(source, parts) })
}

// hybrid replies with the total and the rows that run returns.
func (c *ReadCall) hybrid(x *search.Index, account search.Account, run func(*search.Hybrid) (int, [][]search.Property, error)) (
	resp.Value, error,
) {
	began := c.monotonicTime()
	h, err := search.ParseHybrid(x, c.From(2), account)
	if err != nil {
		return resp.None, err
	}
	total, rows, err := run(h)
	results := make([]resp.Value, len(rows))
	for i, row := range rows {
		results[i] = propertiesReply(row)
	}
	return resp.Map(
		resp.Simple("total_results"), resp.Int(int64(total)),
		resp.Simple("results"), resp.Array(results...),
		resp.Simple("warnings"), resp.Array(),
		resp.Simple("execution_time"), c.notation().double(float64(c.monotonicTime()-began)/float64(time.Millisecond))), err
}

// monotonicTime reads the clock of the node's cursors. Transactions and scripts have no clock, and
// get 0.
func (c *ReadCall) monotonicTime() time.Duration {
	if c.Cursors == nil {
		return 0
	}
	return c.Cursors.Now()
}
