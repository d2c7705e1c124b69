package rdb

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
)

func compareIDs(a, b StreamID) int {
	return cmp.Or(cmp.Compare(a.Millis, b.Millis), cmp.Compare(a.Seq, b.Seq))
}

func parseID(b []byte) StreamID {
	return StreamID{Millis: binary.BigEndian.Uint64(b), Seq: binary.BigEndian.Uint64(b[8:])}
}

func (s *byteSource) rawID() (StreamID, error) {
	b, err := s.take(streamIDBytes)
	if err != nil {
		return StreamID{}, err
	}
	return parseID(b), nil
}

// lengthID reads an ID as two lengths.
func (s *byteSource) lengthID() (id StreamID, err error) {
	if id.Millis, err = s.length(); err == nil {
		id.Seq, err = s.length()
	}
	return id, err
}

// readStream reads a stream. It checks more than Redis does: the entries must ascend up to the last
// ID, and their number must be right. Otherwise later commands would answer wrongly.
func readStream(s *byteSource, k encodingByte) (*StreamValue, error) {
	out := &StreamValue{}
	nodes, err := s.length()
	if err != nil {
		return nil, err
	}
	for range nodes {
		if err := readStreamNode(s, out); err != nil {
			return nil, err
		}
	}
	if _, err := s.length(); err != nil { // the number of entries. Some releases wrote a number that is too large, and Redis accepts it
		return nil, err
	}
	if out.Last, err = s.lengthID(); err != nil {
		return nil, err
	}
	if i := len(out.Entries); i > 0 && compareIDs(out.Entries[i-1].ID, out.Last) > 0 {
		return nil, corrupt("an entry of a stream is behind its last ID")
	}
	if err := readStreamCounters(s, k, out); err != nil {
		return nil, err
	}
	groups, err := s.length()
	if err != nil {
		return nil, err
	}
	for range groups {
		g, err := readGroup(s, k, out)
		if err != nil {
			return nil, err
		}
		out.Groups = append(out.Groups, g)
	}
	if k >= kindStream4 {
		if out.Once, err = readOnce(s); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(out.Groups, func(a, b Group) int { return bytes.Compare(a.Name, b.Name) })
	return out, checkDistinct(len(out.Groups), func(i int) []byte { return out.Groups[i].Name })
}

func readStreamCounters(s *byteSource, k encodingByte, out *StreamValue) (err error) {
	if k == kindStream {
		if len(out.Entries) > 0 {
			out.First = out.Entries[0].ID
		}
		out.Added = uint64(len(out.Entries))
		return nil
	}
	if out.First, err = s.lengthID(); err != nil {
		return err
	}
	if out.MaxDeleted, err = s.lengthID(); err != nil {
		return err
	}
	out.Added, err = s.length()
	return err
}

// streamNodeReader reads the items of one node.
type streamNodeReader struct {
	listpackReader
	masterID     StreamID
	masterFields [][]byte // field names of the first entry
	memoryBudget *keyMemoryBudget
}

// int reads a number.
func (r *streamNodeReader) int() (int64, error) {
	it, err := r.next()
	if err != nil {
		return 0, err
	}
	v, ok := it.int()
	if !ok {
		return 0, corrupt("a string is where a node of a stream should have a number")
	}
	return v, nil
}

// size reads the number of fields. It refuses more than the node can hold.
func (r *streamNodeReader) size() (int, error) {
	v, err := r.int()
	if err == nil && (v < 0 || v > int64(len(r.unread))) {
		err = corrupt("an entry of a stream has %d fields", v)
	}
	return int(v), err
}

func (r *streamNodeReader) text() ([]byte, error) {
	it, err := r.next()
	if err == nil {
		err = r.memoryBudget.spend(elementBytes)
	}
	return it.bytes(), err
}

// readStreamNode appends the entries of a node to those of the stream, without the deleted ones.
func readStreamNode(s *byteSource, out *StreamValue) error {
	key, err := s.string()
	if err != nil {
		return err
	}
	if len(key) != streamIDBytes {
		return corrupt("the ID of a node of a stream has %d bytes", len(key))
	}
	b, err := s.string()
	if err != nil {
		return err
	}
	pack, err := openPack(b)
	if err != nil {
		return err
	}
	r := streamNodeReader{listpackReader: pack, masterID: parseID(key), memoryBudget: &s.keyMemoryBudget}
	live, deleted, err := r.head()
	if err != nil {
		return err
	}
	for r.more() {
		entry, isDeleted, err := r.entry()
		if err != nil {
			return err
		}
		if isDeleted {
			deleted--
			continue
		}
		live--
		if err := s.spend(elementBytes); err != nil {
			return err
		}
		if i := len(out.Entries); i > 0 && compareIDs(out.Entries[i-1].ID, entry.ID) >= 0 {
			return corrupt("the entries of a stream do not ascend")
		}
		out.Entries = append(out.Entries, entry)
	}
	if live != 0 || deleted != 0 {
		return corrupt("a node of a stream does not have as many entries as it says")
	}
	return r.close()
}

// head reads the node's header, which precedes the entries.
func (r *streamNodeReader) head() (live, deleted int64, err error) {
	if live, err = r.int(); err != nil {
		return 0, 0, err
	}
	if deleted, err = r.int(); err != nil {
		return 0, 0, err
	}
	n, err := r.size()
	if err != nil {
		return 0, 0, err
	}
	for range n {
		name, err := r.text()
		if err != nil {
			return 0, 0, err
		}
		r.masterFields = append(r.masterFields, name)
	}
	zero, err := r.int()
	if err == nil && zero != 0 {
		err = corrupt("the fields of a node of a stream do not end")
	}
	return live, deleted, err
}

func (r *streamNodeReader) entry() (e Entry, deleted bool, err error) {
	begin := r.itemsRead
	flags, err := r.int()
	if err != nil {
		return Entry{}, false, err
	}
	millis, err := r.int()
	if err != nil {
		return Entry{}, false, err
	}
	seq, err := r.int()
	if err != nil {
		return Entry{}, false, err
	}
	e.ID = StreamID{Millis: r.masterID.Millis + uint64(millis), Seq: r.masterID.Seq + uint64(seq)}
	same := flags&entrySameFields != 0
	n := len(r.masterFields)
	if !same {
		if n, err = r.size(); err != nil {
			return Entry{}, false, err
		}
	}
	for i := range n {
		var name, value []byte
		if same {
			name = r.masterFields[i]
			err = r.memoryBudget.spend(uint64(len(name))) // shared here, but an encoder may repeat it
		} else {
			name, err = r.text()
		}
		if err != nil {
			return Entry{}, false, err
		}
		if value, err = r.text(); err != nil {
			return Entry{}, false, err
		}
		e.Pairs = append(e.Pairs, name, value)
	}
	want := int64(r.itemsRead - begin)
	items, err := r.int()
	if err == nil && items != want {
		err = corrupt("an entry of a stream has %d items and says %d", want, items)
	}
	return e, flags&entryDeleted != 0, err
}

// pendingBytesMin is the minimum size of an entry in a group's list of pending entries.
const pendingBytesMin = streamIDBytes + 8 + 1

func readGroup(s *byteSource, k encodingByte, stream *StreamValue) (g Group, err error) {
	if g.Name, err = s.string(); err != nil {
		return Group{}, err
	}
	if g.Last, err = s.lengthID(); err != nil {
		return Group{}, err
	}
	if k == kindStream {
		g.Read = estimateRead(stream, g.Last)
	} else {
		read, err := s.length()
		if err != nil {
			return Group{}, err
		}
		g.Read = int64(read)
	}
	n, err := s.length()
	if err != nil {
		return Group{}, err
	}
	g.Pending = make([]Pending, 0, s.safeCapacity(n, pendingBytesMin))
	for range n {
		p := Pending{Consumer: -1}
		if p.ID, err = s.rawID(); err != nil {
			return Group{}, err
		}
		delivered, err := s.fixed()
		if err != nil {
			return Group{}, err
		}
		p.Delivered = int64(delivered)
		if p.Deliveries, err = s.length(); err != nil {
			return Group{}, err
		}
		g.Pending = append(g.Pending, p)
	}
	slices.SortFunc(g.Pending, func(a, b Pending) int { return compareIDs(a.ID, b.ID) })
	for i := 1; i < len(g.Pending); i++ {
		if g.Pending[i].ID == g.Pending[i-1].ID {
			return Group{}, corrupt("an entry is pending twice")
		}
	}
	return g, readConsumers(s, k, &g)
}

// readConsumers reads the consumers of a group, and gives each its part of the pending entries.
func readConsumers(s *byteSource, k encodingByte, g *Group) error {
	n, err := s.length()
	if err != nil {
		return err
	}
	for i := range n {
		c := Consumer{}
		if c.Name, err = s.string(); err != nil {
			return err
		}
		seen, err := s.fixed()
		if err != nil {
			return err
		}
		c.Seen, c.Active = int64(seen), int64(seen)
		if k >= kindStream3 {
			active, err := s.fixed()
			if err != nil {
				return err
			}
			c.Active = int64(active)
		}
		if err := readOwned(s, g, int(i)); err != nil {
			return err
		}
		g.Consumers = append(g.Consumers, c)
	}
	if k >= kindStream5 {
		if err := readReleased(s, g); err != nil {
			return err
		}
	}
	for _, p := range g.Pending {
		if p.Consumer < 0 {
			return corrupt("a pending entry belongs to no consumer")
		}
	}
	sortConsumers(g)
	return checkDistinct(len(g.Consumers), func(i int) []byte { return g.Consumers[i].Name })
}

// readReleased reads the pending IDs that have no consumer, and gives them to one with an empty
// name.
func readReleased(s *byteSource, g *Group) error {
	at := slices.IndexFunc(g.Consumers, func(c Consumer) bool { return len(c.Name) == 0 })
	if at < 0 && slices.ContainsFunc(g.Pending, func(p Pending) bool { return p.Consumer < 0 }) {
		at, g.Consumers = len(g.Consumers), append(g.Consumers, Consumer{})
	}
	return readOwned(s, g, at)
}

// readOwned reads the IDs that are pending for a consumer.
func readOwned(s *byteSource, g *Group, consumer int) error {
	n, err := s.length()
	if err != nil {
		return err
	}
	for range n {
		id, err := s.rawID()
		if err != nil {
			return err
		}
		at, ok := slices.BinarySearchFunc(g.Pending, id, func(p Pending, id StreamID) int { return compareIDs(p.ID, id) })
		if !ok {
			return corrupt("an entry is pending for a consumer, but not for its group")
		}
		if g.Pending[at].Consumer >= 0 {
			return corrupt("an entry is pending for two consumers")
		}
		g.Pending[at].Consumer = consumer
	}
	return nil
}

// sortConsumers sorts the consumers of a group by name, and updates their indexes in the pending
// entries.
func sortConsumers(g *Group) {
	order := make([]int, len(g.Consumers)) // the old index for each new one
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return bytes.Compare(g.Consumers[a].Name, g.Consumers[b].Name) })
	sorted, newIndex := make([]Consumer, len(order)), make([]int, len(order))
	for at, old := range order {
		sorted[at], newIndex[old] = g.Consumers[old], at
	}
	g.Consumers = sorted
	for i := range g.Pending {
		g.Pending[i].Consumer = newIndex[g.Pending[i].Consumer]
	}
}

// estimateRead returns how many entries a group has read up to its last ID, or -1 if that cannot be
// known. Dumps from before Redis 7.0 hold neither this number nor that of the deleted entries, so
// the estimate assumes that none were deleted.
func estimateRead(s *StreamValue, last StreamID) int64 {
	switch {
	case s.Added == 0:
		return 0
	case last == s.Last:
		return int64(s.Added)
	case compareIDs(last, s.Last) > 0:
		return -1
	case compareIDs(last, s.First) < 0:
		return 0
	case last == s.First:
		return 1
	}
	return -1
}
