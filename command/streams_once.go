package command

import (
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// Errors of the options and commands with which a producer adds an entry only once.
const (
	errProducer       Error = "ERR syntax error, IDMP requires a non-empty producer ID"
	errAutoProducer   Error = "ERR syntax error, IDMPAUTO requires a non-empty producer ID"
	errSent           Error = "ERR syntax error, IDMP requires a non-empty idempotent ID"
	errOnceSeconds    Error = "ERR IDMP-DURATION must be between 1 and 86400 seconds"
	errOnceMost       Error = "ERR IDMP-MAXSIZE must be between 1 and 10000 entries"
	errOnceNothing    Error = "ERR At least one parameter must be specified"
	errRecordProducer Error = "ERR producer ID must be non-empty"
	errRecordSent     Error = "ERR idempotent ID must be non-empty"
	errRecordEntry    Error = "ERR No such message in stream"
	errRecordOther    Error = "ERR IID already exists for this producer with a different stream ID"
)

// existingStream returns the stream that the first argument names.
func (c *WriteCall) existingStream() (keyspace.Stream, error) {
	s, err := c.Tx.Stream(c.At(1))
	if err == nil && !s.Exists() {
		err = errNoSuchKey
	}
	return s, err
}

func xCfgSet(c *WriteCall) (resp.Value, error) {
	if err := c.checkAsRelease2(release2XCfgSet); err != nil {
		return resp.None, err
	}
	s, err := c.existingStream()
	var seconds, most int64
	for i := 2; i < c.Len() && err == nil; i += 2 {
		switch more := i+1 < c.Len(); {
		case more && c.Is(i, "IDMP-DURATION"):
			if seconds, err = c.Int(i + 1); err == nil && (seconds < 1 || seconds > keyspace.OnceSecondsMax) {
				err = errOnceSeconds
			}
		case more && c.Is(i, "IDMP-MAXSIZE"):
			if most, err = c.Int(i + 1); err == nil && (most < 1 || most > keyspace.OnceMostMax) {
				err = errOnceMost
			}
		default:
			err = errSyntax
		}
	}
	if err != nil {
		return resp.None, err
	}
	if seconds == 0 && most == 0 {
		return resp.None, errOnceNothing
	}
	s.SetOnce(uint64(seconds), uint64(most))
	return resp.OK(), nil
}

func xIdmpRecord(c *WriteCall) (resp.Value, error) {
	producer, sent := c.At(2), c.At(3)
	id, err := streamID(c.At(4), 0)
	switch {
	case err != nil:
		return resp.None, err
	case len(producer) == 0:
		return resp.None, errRecordProducer
	case len(sent) == 0:
		return resp.None, errRecordSent
	}
	s, err := c.existingStream()
	if err != nil {
		return resp.None, err
	}
	if now := s.Content(); !now.Has(id) {
		return resp.None, errRecordEntry
	}
	if entry, ok := s.Remembered(producer, sent); !ok {
		s.Remember(producer, sent, id)
	} else if entry != id {
		return resp.None, errRecordOther
	}
	return resp.OK(), nil
}

// onceInfo returns what XINFO STREAM shows of a stream whose producers can send entries again, or nothing for other streams.
func onceInfo(s *keyspace.StreamContent) (list []resp.Value) {
	o, ok := s.Once()
	if !ok {
		return nil
	}
	producers, ids := s.OnceCounts()
	for _, f := range [...]struct {
		name  string
		value uint64
	}{
		{"idmp-duration", o.Seconds}, {"idmp-maxsize", o.Most}, {"pids-tracked", uint64(producers)}, {"iids-tracked", uint64(ids)},
		{"iids-added", o.Added}, {"iids-duplicates", o.Duplicates},
	} {
		list = append(list, resp.BulkString(f.name), resp.Int(int64(f.value)))
	}
	return list
}
