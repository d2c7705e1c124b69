package command

import (
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// Errors of the options and commands for idempotent producers.
const (
	errProducer           Error = "ERR syntax error, IDMP requires a non-empty producer ID"
	errAutoProducer       Error = "ERR syntax error, IDMPAUTO requires a non-empty producer ID"
	errIdempotentID       Error = "ERR syntax error, IDMP requires a non-empty idempotent ID"
	errIdmpDuration       Error = "ERR IDMP-DURATION must be between 1 and 86400 seconds"
	errIdmpMaxSize        Error = "ERR IDMP-MAXSIZE must be between 1 and 10000 entries"
	errIdmpNoOption       Error = "ERR At least one parameter must be specified"
	errRecordProducer     Error = "ERR producer ID must be non-empty"
	errRecordIdempotentID Error = "ERR idempotent ID must be non-empty"
	errRecordEntry        Error = "ERR No such message in stream"
	errRecordOther        Error = "ERR IID already exists for this producer with a different stream ID"
)

// existingStream returns the stream that the first argument names.
func (c *WriteCall) existingStream() (keyspace.StreamWriter, error) {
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
	var seconds, maxSize int64
	for i := 2; i < c.Len() && err == nil; i += 2 {
		switch more := i+1 < c.Len(); {
		case more && c.Is(i, "IDMP-DURATION"):
			if seconds, err = c.Int(i + 1); err == nil && (seconds < 1 || seconds > keyspace.IdempotencySecondsMax) {
				err = errIdmpDuration
			}
		case more && c.Is(i, "IDMP-MAXSIZE"):
			if maxSize, err = c.Int(i + 1); err == nil && (maxSize < 1 || maxSize > keyspace.IdempotencySizeMax) {
				err = errIdmpMaxSize
			}
		default:
			err = errSyntax
		}
	}
	if err != nil {
		return resp.None, err
	}
	if seconds == 0 && maxSize == 0 {
		return resp.None, errIdmpNoOption
	}
	s.SetIdempotency(uint64(seconds), uint64(maxSize))
	return resp.OK(), nil
}

func xIdmpRecord(c *WriteCall) (resp.Value, error) {
	producer, idempotentID := c.At(2), c.At(3)
	id, err := streamID(c.At(4), 0)
	switch {
	case err != nil:
		return resp.None, err
	case len(producer) == 0:
		return resp.None, errRecordProducer
	case len(idempotentID) == 0:
		return resp.None, errRecordIdempotentID
	}
	s, err := c.existingStream()
	if err != nil {
		return resp.None, err
	}
	if content := s.Content(); !content.Has(id) {
		return resp.None, errRecordEntry
	}
	if entry, ok := s.LookupProducerID(producer, idempotentID); !ok {
		s.RecordProducerID(producer, idempotentID, id)
	} else if entry != id {
		return resp.None, errRecordOther
	}
	return resp.OK(), nil
}

// idempotencyInfo returns the fields of XINFO STREAM for a stream with idempotent producers, and
// nothing for other streams.
func idempotencyInfo(s *keyspace.StreamReader) (list []resp.Value) {
	o, ok := s.Idempotency()
	if !ok {
		return nil
	}
	producers, ids := s.IdempotencyCounts()
	for _, f := range [...]struct {
		name  string
		value uint64
	}{
		{"idmp-duration", o.RetentionSeconds}, {"idmp-maxsize", o.IDsPerProducerMax}, {"pids-tracked", uint64(producers)},
		{"iids-tracked", uint64(ids)},
		{"iids-added", o.AddedCount}, {"iids-duplicates", o.DuplicateCount},
	} {
		list = append(list, resp.BulkString(f.name), resp.Int(int64(f.value)))
	}
	return list
}
