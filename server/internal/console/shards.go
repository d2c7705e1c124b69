package console

import (
	"context"
	"strings"
)

// queryShards returns a row for each shard of the cluster: ID, state, leader, slots, keys, bytes,
// and current activity. It returns none if the group is not a shard. The rest of the screen does
// not wait long for them.
func (c *Console) queryShards(ctx context.Context) (rows [][]string) {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	a, err := c.connect(ctx, 0, true)
	if err != nil {
		return nil
	}
	defer a.close()
	list, _ := a.do("RAFT", "SHARD", "LIST")
	for _, r := range list.List {
		f := r.Pairs()
		var notes []string
		for _, name := range []string{"copying", "wanted", "lost", "follows", "fault"} {
			if f[name] != "" {
				notes = append(notes, name+": "+f[name])
			}
		}
		rows = append(rows, []string{f["shard"], f["state"], f["leader"], strings.ReplaceAll(f["slots"], ",", ", "), f["keys"], f["bytes"],
			printable(strings.Join(notes, "; "))})
	}
	return rows
}
