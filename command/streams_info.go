package command

import (
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

func streamInfos() []Spec {
	return []Spec{
		{Name: "XINFO",
			Summary:    "Groups the subcommands that inspect a stream.",
			Complexity: ContainerComplexity,
			Arity:      AtLeast(2),
			Subcommands: []Spec{
				{Name: "CONSUMERS",
					Syntax:     "key group",
					Summary:    "Describe each consumer of a group: pending entries and idle time.",
					Complexity: "O(C) for C consumers.",
					Arity:      Exactly(4), Keys: KeyAt(2), Tips: []string{"nondeterministic_output"},
					Read: xInfoConsumers},
				{Name: "GROUPS",
					Syntax:          "key",
					Summary:         "Describe each group of a stream: position, lag and pending entries.",
					Complexity:      "O(G + C) for G groups and C consumers.",
					RedisDifference: "The lag is always a number, also where entries were deleted.",
					Arity:           Exactly(3), Keys: KeyAt(2),
					Read: xInfoGroups},
				{Name: "STREAM",
					Syntax:     "key [FULL [COUNT count]]",
					Summary:    "Describe a stream; FULL adds its entries, groups and consumers.",
					Complexity: "O(log N) for N entries; with FULL, also the size of the reply.",
					Arity:      AtLeast(3), Keys: KeyAt(2),
					Read: xInfoStream},
				{Name: "HELP",
					Summary:    HelpSummary,
					Complexity: "O(1)",
					Arity:      Exactly(2), Flags: Loading | Stale | Immediate,
					Read: helpOf(Streams, "XINFO")},
			}},
	}
}

// infoStream returns the stream that an XINFO subcommand names. ok is false after an error, or if
// the read has to move to the worker pool.
func (c *ReadCall) infoStream(listsPending bool) (s keyspace.StreamReader, ok bool, err error) {
	s, ok, err = c.View.Stream(c.At(2))
	if err == nil && !ok {
		err = errNoSuchKey
	}
	switch {
	case err != nil:
		return s, false, err
	case listsPending:
		return s, !c.View.DeferLongRead(s.MetaLen()), nil
	}
	return s, !c.View.DeferLongRead(s.SummaryLen()), nil
}

func xInfoConsumers(c *ReadCall) (resp.Value, error) {
	s, ok, err := c.infoStream(false)
	if !ok {
		return resp.None, err
	}
	if _, ok := s.Group(c.At(3)); !ok {
		return resp.None, noGroup(c.At(3), c.At(2))
	}
	counts, now := s.PendingSummary(c.At(3)).CountByConsumer, c.View.Clock()
	var list []resp.Value
	for _, m := range s.Consumers(c.At(3)) {
		inactive := int64(-1)
		if m.ActiveAtMillis != 0 {
			inactive = max(now-m.ActiveAtMillis, 0)
		}
		list = append(list, resp.Map(
			resp.BulkString("name"), resp.Bulk(m.Name),
			resp.BulkString("pending"), resp.Int(int64(counts[string(m.Name)])),
			resp.BulkString("idle"), resp.Int(max(now-m.SeenAtMillis, 0)),
			resp.BulkString("inactive"), resp.Int(inactive)))
	}
	return resp.Array(list...), nil
}

func entriesRead(g *keyspace.StreamGroup) resp.Value {
	if g.EntriesRead < 0 {
		return resp.Null()
	}
	return resp.Int(g.EntriesRead)
}

func xInfoGroups(c *ReadCall) (resp.Value, error) {
	s, ok, err := c.infoStream(false)
	if !ok {
		return resp.None, err
	}
	var list []resp.Value
	for _, g := range s.Groups() {
		list = append(list, resp.Map(
			resp.BulkString("name"), resp.Bulk(g.Name),
			resp.BulkString("consumers"), resp.Int(int64(s.ConsumerCount(g.Name))),
			resp.BulkString("pending"), resp.Int(int64(s.PendingSummary(g.Name).Count)),
			resp.BulkString("last-delivered-id"), streamIDBulk(g.LastDeliveredID),
			resp.BulkString("entries-read"), entriesRead(&g),
			resp.BulkString("lag"), resp.Int(s.ShownLag(&g))))
	}
	return resp.Array(list...), nil
}

// infoCountDefault is how many entries of each list XINFO STREAM FULL shows without COUNT.
const infoCountDefault = 10

func xInfoStream(c *ReadCall) (resp.Value, error) {
	s, ok, err := c.infoStream(c.Len() > 3)
	if !ok {
		return resp.None, err
	}
	full, count := c.Len() > 3, int64(infoCountDefault)
	if full && (!c.Is(3, "FULL") || c.Len() != 4 && (c.Len() != 6 || !c.Is(4, "COUNT"))) {
		return resp.None, c.wrongOptions("XINFO")
	}
	if c.Len() == 6 {
		if count, err = c.Int(5); err != nil {
			return resp.None, err
		}
		if count < 0 {
			count = infoCountDefault
		} else if count == 0 {
			count = countAll
		}
	}
	shown := int(min(int64(s.Len()), count))
	if full && c.View.DeferLongRead(shown) {
		return resp.None, nil
	}
	node := c.View.StreamNodeEntries()
	nodes := (int64(s.Len()) + node - 1) / node
	info := []resp.Value{
		resp.BulkString("length"), resp.Int(int64(s.Len())),
		resp.BulkString("radix-tree-keys"), resp.Int(nodes),
		resp.BulkString("radix-tree-nodes"), resp.Int(nodes + 1),
		resp.BulkString("last-generated-id"), streamIDBulk(s.LastID()),
		resp.BulkString("max-deleted-entry-id"), streamIDBulk(s.MaxDeletedID()),
		resp.BulkString("entries-added"), resp.Int(int64(s.Added())),
		resp.BulkString("recorded-first-entry-id"), streamIDBulk(s.FirstID()),
	}
	info = append(info, idempotencyInfo(&s)...)
	if !full {
		info = append(info,
			resp.BulkString("groups"), resp.Int(int64(s.GroupCount())),
			resp.BulkString("first-entry"), infoEntry(&s, s.FirstID()),
			resp.BulkString("last-entry"), infoEntry(&s, s.NewestID()))
		return resp.Map(info...), nil
	}
	reply := c.startReply()
	reply.Array(shown)
	s.Range(keyspace.StreamID{}, keyspace.StreamIDMax(), shown, false, func(e *keyspace.StreamEntry) { putEntry(reply, e) })
	var groups []resp.Value
	for _, g := range s.Groups() {
		groups = append(groups, c.infoGroup(&s, &g, count))
	}
	return resp.Map(append(info, resp.BulkString("entries"), reply.Value(), resp.BulkString("groups"), resp.Array(groups...))...), nil
}

func infoEntry(s *keyspace.StreamReader, id keyspace.StreamID) resp.Value {
	var e keyspace.StreamEntry
	if !s.ReadEntry(id, &e) {
		return resp.Null()
	}
	return entryValue(&e)
}

func entryValue(e *keyspace.StreamEntry) resp.Value {
	pairs := make([]resp.Value, len(e.FieldValuePairs))
	for i, b := range e.FieldValuePairs {
		pairs[i] = resp.Bulk(b)
	}
	return resp.Array(streamIDBulk(e.ID), resp.Array(pairs...))
}

// infoGroup returns the description of a group and its consumers, with the first count entries of
// each pending list.
func (c *ReadCall) infoGroup(s *keyspace.StreamReader, g *keyspace.StreamGroup, count int64) resp.Value {
	members := s.Consumers(g.Name)
	index := make(map[string]int, len(members))
	for i := range members {
		index[string(members[i].Name)] = i
	}
	byConsumer := make([]listReply, len(members))
	counts := make([]int64, len(members))
	total := int64(0)
	for i := range byConsumer {
		byConsumer[i] = c.extraListReply()
	}
	pending := c.extraListReply()
	s.Pending(g.Name, keyspace.StreamID{}, keyspace.StreamIDMax(), func(p *keyspace.PendingEntry) bool {
		delivered, times := resp.Int(p.DeliveredAtMillis), resp.Int(int64(p.DeliveryCount))
		total++
		if total <= count {
			pending.addArray(streamIDBulk(p.ID), resp.Bulk(p.Consumer), delivered, times)
		}
		i, owned := index[string(p.Consumer)]
		if !owned {
			return true
		}
		counts[i]++
		if counts[i] <= count {
			byConsumer[i].addArray(streamIDBulk(p.ID), delivered, times)
		}
		return true
	})
	consumers, listed := make([]resp.Value, len(members)), min(total, count)
	for i, m := range members {
		listed += min(counts[i], count)
		active := m.ActiveAtMillis
		if active == 0 {
			active = -1
		}
		consumers[i] = resp.Map(
			resp.BulkString("name"), resp.Bulk(m.Name),
			resp.BulkString("seen-time"), resp.Int(m.SeenAtMillis),
			resp.BulkString("active-time"), resp.Int(active),
			resp.BulkString("pel-count"), resp.Int(counts[i]),
			resp.BulkString("pending"), byConsumer[i].array())
	}
	if !c.inScript { // a script counts its replies itself
		c.View.ChargePending(listed)
	}
	return resp.Map(
		resp.BulkString("name"), resp.Bulk(g.Name),
		resp.BulkString("last-delivered-id"), streamIDBulk(g.LastDeliveredID),
		resp.BulkString("entries-read"), entriesRead(g),
		resp.BulkString("lag"), resp.Int(s.ShownLag(g)),
		resp.BulkString("pel-count"), resp.Int(total),
		resp.BulkString("pending"), pending.array(),
		resp.BulkString("consumers"), resp.Array(consumers...))
}
