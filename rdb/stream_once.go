package rdb

import "slices"

// After its groups, a stream of Redis 8.6 has:
//
//	seconds, maximum number of IDs, number of producers
//	for each producer: name, number of IDs, and for each of them its text and the ID of its entry
//	added, duplicates
//
// In Redis an ID is as old as its entry. Ours may come with an explicit entry ID, which says
// nothing of its age. So if seconds has the bit onceHasTimes, the time follows each entry's ID.
const onceHasTimes = 1 << 32

// The settings of a StreamOnce, as Redis has them.
const (
	onceDefault    = 100 // for both seconds and IDs
	onceSecondsMax = 86_400
	onceIDsMax     = 10_000
)

// IsNewerStream reports whether a payload holds a stream in a format of Redis 8.6 or later.
func IsNewerStream(payload []byte) bool {
	return len(payload) > 0 && (encodingByte(payload[0]) == kindStream4 || encodingByte(payload[0]) == kindStream5)
}

// lengths reads a length into each of the numbers.
func (s *byteSource) lengths(into ...*uint64) (err error) {
	for _, n := range into {
		if *n, err = s.length(); err != nil {
			return err
		}
	}
	return nil
}

func readOnce(s *byteSource) (*StreamOnce, error) {
	var o StreamOnce
	var producers uint64
	if err := s.lengths(&o.Seconds, &o.Most, &producers); err != nil {
		return nil, err
	}
	if o.HasTimes = o.Seconds&onceHasTimes != 0 && !s.refusesIDTimes; o.HasTimes {
		o.Seconds -= onceHasTimes
	}
	if o.Seconds < 1 || o.Seconds > onceSecondsMax || o.Most < 1 || o.Most > onceIDsMax {
		return nil, corrupt("a stream remembers %d IDs for %d seconds", o.Most, o.Seconds)
	}
	for range producers {
		p, err := readProducer(s, o.HasTimes)
		if err != nil {
			return nil, err
		}
		o.Producers = append(o.Producers, p)
	}
	if err := s.lengths(&o.Added, &o.Duplicates); err != nil {
		return nil, err
	}
	if o.Seconds == onceDefault && o.Most == onceDefault && o.Added == 0 && producers == 0 {
		return nil, nil
	}
	return &o, checkDistinct(len(o.Producers), func(i int) []byte { return o.Producers[i].Name })
}

func readProducer(s *byteSource, hasTimes bool) (p Producer, err error) {
	if p.Name, err = s.string(); err != nil {
		return p, err
	}
	n, err := s.length()
	if err != nil {
		return p, err
	}
	if n >= s.itemsLeft {
		return p, ErrLimit
	}
	s.itemsLeft -= n + 1
	for range n {
		var sent Sent
		if sent.Name, err = s.string(); err != nil {
			return p, err
		}
		if sent.Entry, err = s.lengthID(); err != nil {
			return p, err
		}
		if hasTimes {
			if sent.AtMillis, err = s.length(); err != nil {
				return p, err
			}
		}
		p.Sent = append(p.Sent, sent)
	}
	return p, checkDistinct(len(p.Sent), func(i int) []byte { return p.Sent[i].Name })
}

// KeepStreamState makes the Writer use later encodings for the streams that need them, whatever the
// version of the file is. So it writes StreamValue.Once and Consumer.Active.
func (w *Writer) KeepStreamState() { w.encoder.keepsStreamState = true }

// streamKind returns the encoding of a stream.
func (e *encoder) streamKind(s *StreamValue) encodingByte {
	hasActiveTime := func(g Group) bool {
		return slices.ContainsFunc(g.Consumers, func(c Consumer) bool { return c.Active != c.Seen })
	}
	switch {
	case e.keepsStreamState && s.Once != nil:
		return kindStream4
	case e.keepsStreamState && slices.ContainsFunc(s.Groups, hasActiveTime):
		return kindStream3
	}
	return kindStream2
}

func (e *encoder) once(o *StreamOnce) {
	if o.HasTimes {
		e.length(o.Seconds | onceHasTimes)
	} else {
		e.length(o.Seconds)
	}
	e.length(o.Most)
	e.length(uint64(len(o.Producers)))
	for _, p := range o.Producers {
		e.string(p.Name)
		e.length(uint64(len(p.Sent)))
		for _, sent := range p.Sent {
			e.string(sent.Name)
			e.length(sent.Entry.Millis)
			e.length(sent.Entry.Seq)
			if o.HasTimes {
				e.length(sent.AtMillis)
			}
		}
	}
	e.length(o.Added)
	e.length(o.Duplicates)
}
