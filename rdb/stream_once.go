package rdb

// After its groups, a stream of Redis 8.6 has:
//
//	seconds, maximum number of IDs, number of producers
//	for each producer: name, number of IDs, and for each of them its text and the ID of its entry
//	added, duplicates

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
	if o.Seconds < 1 || o.Seconds > onceSecondsMax || o.Most < 1 || o.Most > onceIDsMax {
		return nil, corrupt("a stream remembers %d IDs for %d seconds", o.Most, o.Seconds)
	}
	for range producers {
		p, err := readProducer(s)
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

func readProducer(s *byteSource) (p Producer, err error) {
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
		p.Sent = append(p.Sent, sent)
	}
	return p, checkDistinct(len(p.Sent), func(i int) []byte { return p.Sent[i].Name })
}

// writesOnce reports whether a stream is written in the format of Redis 8.6.
func (e *encoder) writesOnce(s *StreamValue) bool {
	return e.noCompression && s != nil && s.Once != nil
}

func (e *encoder) once(o *StreamOnce) {
	e.length(o.Seconds)
	e.length(o.Most)
	e.length(uint64(len(o.Producers)))
	for _, p := range o.Producers {
		e.string(p.Name)
		e.length(uint64(len(p.Sent)))
		for _, sent := range p.Sent {
			e.string(sent.Name)
			e.length(sent.Entry.Millis)
			e.length(sent.Entry.Seq)
		}
	}
	e.length(o.Added)
	e.length(o.Duplicates)
}
