package command

import (
	"bytes"
	"math"
	"strconv"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// Errors of stream commands.
const (
	errStreamID         Error = "ERR Invalid stream ID specified as stream command argument"
	errStreamZero       Error = "ERR The ID specified in XADD must be greater than 0-0"
	errStreamOrder      Error = "ERR The ID specified in XADD is equal or smaller than the target stream top item"
	errStreamFull       Error = "ERR The stream has exhausted the last possible ID, unable to add more items"
	errMaxLen           Error = "ERR The MAXLEN argument must be >= 0."
	errTrimLimit        Error = "ERR The LIMIT argument must be >= 0."
	errTrimTwice        Error = "ERR syntax error, MAXLEN and MINID options at the same time are not compatible"
	errTrimNone         Error = "ERR syntax error, XTRIM must be called with a trimming strategy"
	errLimitWithoutTrim Error = "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy"
	errLimitExact       Error = "ERR syntax error, LIMIT cannot be used without the special ~ option"
	errAddedNegative    Error = "ERR entries_added must be positive"
	errSetIDSmaller     Error = "ERR The ID specified in XSETID is smaller than the target stream top item"
	errSetIDDeleted     Error = "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id"
	errSetIDAddedFewer  Error = "ERR The entries_added specified in XSETID is smaller than the target stream length"
)

// streamGroup is the documentation group of the commands on streams.
const streamGroup = "stream"

// Streams are the commands on streams.
func Streams() []Spec {
	const needs = keyspace.SemanticsOfStreams
	list := []Spec{
		{Name: "XADD",
			Syntax: "key [NOMKSTREAM] [KEEPREF | DELREF | ACKED] [IDMPAUTO producer-id | IDMP producer-id idempotent-id] [<MAXLEN | " +
				"MINID> [= | ~] threshold [LIMIT count]] <* | id> field value [field value ...]",
			Summary:    "Write an entry at the end of a stream, and optionally trim its beginning.",
			Complexity: "O(log N) for N entries, plus the cost of XTRIM if it trims.",
			Arity:      AtLeast(5),
			Keys:       KeyAt(1).As("RW update").WithNotes("MAXLEN and MINID also remove entries."),
			Flags:      DenyOOM | Fast, Tips: []string{"nondeterministic_output"},
			Write: xAdd, WriteSize: Bounded(), PushedElements: pushesEntry},
		{Name: "XDEL",
			Syntax:     "key id [id ...]",
			Summary:    "Delete stream entries by ID.",
			Complexity: "O(M log N) for M given IDs, of N entries.",
			Arity:      AtLeast(3), Keys: KeyAt(1).As("RW delete"), Flags: Fast | OnlyRemoves,
			Write: xDel, WriteSize: PerElement(1), IsIdempotent: withAnyArgs},
		{Name: "XTRIM",
			Syntax:     "key <MAXLEN | MINID> [= | ~] threshold [LIMIT count] [KEEPREF | DELREF | ACKED]",
			Summary:    "Drop a stream's oldest entries, down to a length or up to an ID.",
			Complexity: "O(M log N) for M removed entries, of N in the stream; from 128 entries on, the tree is split instead.",
			Arity:      AtLeast(4), Keys: KeyAt(1).As("RW delete"), Tips: []string{"nondeterministic_output"},
			Write: xTrim, WriteSize: Bounded()},
		{Name: "XSETID",
			Syntax:     "key last-id [ENTRIESADDED entries-added] [MAXDELETEDID max-deleted-id]",
			Summary:    "Overwrite a stream's last ID and its counters.",
			Complexity: "O(1)",
			Arity:      AtLeast(3), Keys: KeyAt(1).As("RW update"), Flags: DenyOOM | Fast,
			Write: xSetID, WriteSize: Bounded()},
	}
	list = append(list, streamReads()...)
	list = append(list, streamGroups()...)
	list = append(list, streamPendings()...)
	list = append(list, streamInfos()...)
	list = append(list, streamDeliveryCommands()...)
	for i := range list {
		s := &list[i]
		s.DocGroup = streamGroup
		if s.SemanticsMin == 0 {
			s.SemanticsMin = needs
		}
		if s.SinceVersion == "" {
			s.SinceVersion = "5.0.0"
		}
		if len(s.Subcommands) == 0 {
			s.ACLCategories = acl.Stream
		}
		for j := range s.Subcommands {
			s.Subcommands[j].DocGroup = streamGroup
			s.Subcommands[j].ACLCategories = acl.Stream
			s.Subcommands[j].SemanticsMin = needs
			if s.Subcommands[j].SinceVersion == "" {
				s.Subcommands[j].SinceVersion = "5.0.0"
			}
		}
	}
	return list
}

// streamNumber parses one part of an ID. Like strtoull, which Redis uses, it allows leading spaces
// and a plus sign.
func streamNumber(b []byte) (uint64, bool) {
	digits := bytes.TrimLeft(b, " \t\n\v\f\r")
	n, err := strconv.ParseUint(string(bytes.TrimPrefix(digits, []byte("+"))), 10, 64)
	return n, err == nil
}

// streamID parses an ID. seq is the default for a missing sequence number.
func streamID(b []byte, seq uint64) (id keyspace.StreamID, err error) {
	millis, rest, whole := bytes.Cut(b, []byte("-"))
	var ok bool
	if id.Millis, ok = streamNumber(millis); !ok || len(b) > streamIDLenMax {
		return id, errStreamID
	}
	id.Seq = seq
	if whole {
		if id.Seq, ok = streamNumber(rest); !ok {
			return id, errStreamID
		}
	}
	return id, nil
}

// streamIDLenMax is the maximum length of the text of an ID.
const streamIDLenMax = 127

// streamBound is streamID that also takes "-" and "+", for the first and the last possible id.
func streamBound(b []byte, seq uint64) (keyspace.StreamID, error) {
	switch string(b) {
	case "-":
		return keyspace.StreamID{}, nil
	case "+":
		return keyspace.StreamIDMax(), nil
	}
	return streamID(b, seq)
}

// streamIDs reads the arguments from i on as ids.
func (a args) streamIDs(i int) ([]keyspace.StreamID, error) {
	ids := make([]keyspace.StreamID, 0, len(a)-i)
	for ; i < len(a); i++ {
		id, err := streamID(a[i], 0)
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	return ids, nil
}

func streamIDBulk(id keyspace.StreamID) resp.Value { return resp.Bulk(id.Append(nil)) }

// streamAddOptions has the options of XADD and XTRIM.
type streamAddOptions struct {
	trim            keyspace.StreamTrimOptions
	hasTrim         bool
	hasLimit        bool
	noMkStream      bool
	hasNewerOptions bool // options that Redis 7.0 does not have were given
	nextArgIndex    int  // index of the first argument after the options

	producerID   []byte // the producer ID; if it is set, an entry that is sent twice is only added once
	idempotentID []byte // the producer's ID of the entry; nil to derive one from the content
}

// streamOptions reads the options of XADD, up to the id, or of XTRIM.
func (a args) streamOptions(isAdd bool) (o streamAddOptions, err error) {
	i := 2
	for ; i < len(a); i++ {
		more := len(a) - 1 - i
		if n, err := o.deliveryOption(a, i, isAdd); err != nil {
			return o, err
		} else if n > 0 {
			i += n - 1
			continue
		}
		switch {
		case isAdd && string(a[i]) == "*":
			o.nextArgIndex = i
			return o, o.check(isAdd)
		case more > 0 && (a.Is(i, "MAXLEN") || a.Is(i, "MINID")):
			if o.hasTrim {
				return o, errTrimTwice
			}
			o.hasTrim, o.trim.ByMinID = true, a.Is(i, "MINID")
			if next := string(a[i+1]); more > 1 && (next == "~" || next == "=") {
				o.trim.Approximate = next == "~"
				i++
			}
			i++
			if err := o.parseThreshold(a, i); err != nil {
				return o, err
			}
		case more > 0 && a.Is(i, "LIMIT"):
			i++
			if o.trim.RemovalsMax, err = a.Int(i); err == nil && o.trim.RemovalsMax < 0 {
				err = errTrimLimit
			}
			if err != nil {
				return o, err
			}
			o.hasLimit = true
		case isAdd && a.Is(i, "NOMKSTREAM"):
			o.noMkStream = true
		case isAdd:
			o.nextArgIndex = i
			if _, _, err := parseAddID(a[i]); err != nil {
				return o, err
			}
			return o, o.check(isAdd)
		default:
			return o, errSyntax
		}
	}
	o.nextArgIndex = i
	return o, o.check(isAdd)
}

func (o *streamAddOptions) parseThreshold(a args, i int) (err error) {
	if o.trim.ByMinID {
		o.trim.MinID, err = streamID(a[i], 0)
		return err
	}
	if o.trim.MaxLen, err = a.Int(i); err == nil && o.trim.MaxLen < 0 {
		err = errMaxLen
	}
	return err
}

// check refuses options that exclude each other, and sets the limit of approximate trimming.
func (o *streamAddOptions) check(isAdd bool) error {
	switch {
	case o.hasLimit && !o.hasTrim:
		return errLimitWithoutTrim
	case !isAdd && !o.hasTrim:
		return errTrimNone
	case o.hasLimit && !o.trim.Approximate:
		return errLimitExact
	case !o.hasLimit && o.trim.Approximate:
		o.trim.RemovalsMax = keyspace.TrimLimitDefault
	}
	return nil
}

// parseAddID parses the ID of a new entry. autoSeq reports whether its sequence number is to be
// generated.
func parseAddID(b []byte) (id keyspace.StreamID, autoSeq bool, err error) {
	if millis, found := bytes.CutSuffix(b, []byte("-*")); found {
		id, err = streamID(millis, 0)
		return id, true, err
	}
	id, err = streamID(b, 0)
	return id, false, err
}

func xAdd(c *WriteCall) (resp.Value, error) {
	o, err := c.streamOptions(true)
	if err != nil {
		return resp.None, c.textAsRelease2(err)
	}
	if o.hasNewerOptions && !c.Tx.Since(keyspace.SemanticsOfNewerStreams) {
		return resp.None, errStreamID
	}
	pairs := c.From(min(o.nextArgIndex+1, c.Len()))
	if len(pairs) < 2 || len(pairs)%2 == 1 {
		return WrongArity("xadd"), nil
	}
	auto := string(c.At(o.nextArgIndex)) == "*"
	var id keyspace.StreamID
	autoSeq := false
	if !auto {
		if id, autoSeq, err = parseAddID(c.At(o.nextArgIndex)); err == nil && !autoSeq && id.IsZero() {
			err = errStreamZero
		}
		if err != nil {
			return resp.None, err
		}
	}
	s, err := c.Tx.Stream(c.At(1))
	if err != nil {
		return resp.None, err
	}
	if o.noMkStream && !s.Exists() {
		return resp.Null(), nil
	}
	if o.producerID != nil {
		if o.idempotentID == nil {
			o.idempotentID = s.ContentID(o.producerID, pairs)
		}
		if entry, ok := s.CheckDuplicate(o.producerID, o.idempotentID, id); ok {
			return streamIDBulk(entry), nil
		}
	}
	last := s.LastID()
	if id, err = newID(c.Tx.Now(), last, id, auto, autoSeq); err != nil {
		return resp.None, err
	}
	s.Add(id, pairs)
	if o.producerID != nil {
		s.RecordProducerID(o.producerID, o.idempotentID, id)
	}
	c.Tx.Notify(keyspace.ClassStream, "xadd", c.At(1))
	if o.hasTrim {
		trimmed := s // Trim makes its receiver escape to the heap; this copy avoids that for XADD without trimming
		if trimmed.Trim(&o.trim) > 0 {
			c.Tx.Notify(keyspace.ClassStream, "xtrim", c.At(1))
		}
	}
	return streamIDBulk(id), nil
}

// newID returns the ID of a new entry, which must be greater than last: either the given ID, or one
// generated from the time and last.
func newID(now int64, last, id keyspace.StreamID, auto, autoSeq bool) (keyspace.StreamID, error) {
	successor, ok := last.Next()
	switch {
	case !ok:
		return id, errStreamFull
	case auto:
		id.Millis = uint64(now)
		if id.Compare(last) <= 0 {
			id = successor
		}
	case autoSeq && id.Millis == last.Millis:
		if successor.Millis != last.Millis {
			return id, errStreamOrder
		}
		id = successor
	}
	if id.Compare(last) <= 0 {
		return id, errStreamOrder
	}
	return id, nil
}

func xDel(c *WriteCall) (resp.Value, error) {
	s, err := c.Tx.Stream(c.At(1))
	if err != nil || !s.Exists() {
		return resp.Int(0), err
	}
	ids, err := c.streamIDs(2)
	if err != nil {
		return resp.None, err
	}
	n := s.Delete(ids)
	if n > 0 {
		c.Tx.Notify(keyspace.ClassStream, "xdel", c.At(1))
	}
	return resp.Int(int64(n)), nil
}

func xTrim(c *WriteCall) (resp.Value, error) {
	o, err := c.streamOptions(false)
	if err == nil && o.hasNewerOptions && !c.Tx.Since(keyspace.SemanticsOfNewerStreams) {
		err = errSyntax
	}
	if err != nil {
		return resp.None, err
	}
	s, err := c.Tx.Stream(c.At(1))
	if err != nil {
		return resp.None, err
	}
	n := s.Trim(&o.trim)
	if n > 0 {
		c.Tx.Notify(keyspace.ClassStream, "xtrim", c.At(1))
	}
	return resp.Int(int64(n)), nil
}

func xSetID(c *WriteCall) (resp.Value, error) {
	var f keyspace.SetIDOptions
	var err error
	if f.LastID, err = streamID(c.At(2), 0); err != nil {
		return resp.None, err
	}
	for i := 3; i < c.Len(); i += 2 {
		switch {
		case i+1 == c.Len():
			return resp.None, errSyntax
		case c.Is(i, "ENTRIESADDED"):
			n, err := c.nonNegative(i+1, errAddedNegative)
			if err != nil {
				if _, ok := parseInt(c.At(i + 1)); !ok {
					err = errNotInteger
				}
				return resp.None, err
			}
			added := uint64(n)
			f.EntriesAdded = &added
		case c.Is(i, "MAXDELETEDID"):
			deleted, err := streamID(c.At(i+1), 0)
			if err != nil {
				return resp.None, err
			}
			if f.LastID.Compare(deleted) < 0 {
				return resp.None, errSetIDDeleted
			}
			f.MaxDeletedID = &deleted
		default:
			return resp.None, errSyntax
		}
	}
	s, err := c.Tx.Stream(c.At(1))
	if err != nil {
		return resp.None, err
	}
	if !s.Exists() {
		return resp.None, errNoSuchKey
	}
	content := s.Content()
	if content.Len() > 0 {
		if f.LastID.Compare(content.NewestID()) < 0 {
			return resp.None, errSetIDSmaller
		}
		if f.EntriesAdded != nil && *f.EntriesAdded < uint64(content.Len()) {
			return resp.None, errSetIDAddedFewer
		}
	}
	s.SetID(f)
	c.Tx.Notify(keyspace.ClassStream, "xsetid", c.At(1))
	return resp.OK(), nil
}

// countAll stands for the absence of a COUNT.
const countAll = math.MaxInt
