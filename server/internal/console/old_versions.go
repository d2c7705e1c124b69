package console

import (
	"errors"
	"slices"
	"strconv"
	"time"
)

// lookupsMax limits the reads of old versions for one page of history.
const lookupsMax = 150

// Limits of the search for the items that LSET has overwritten, for one page of history.
const (
	indexSearchTimeMax = time.Second // an old version of a long list has to be rebuilt
	equalItemsMax      = "1000"
)

var errNotRead = errors.New("the old version is not read")

// oldVersions reads from old versions of a key what the rows of HISTORY do not say.
type oldVersions struct {
	sender            *commandSender
	key               string
	compactedRev      uint64
	isTooLarge        bool // see oldVersionElementsMax
	hasSameCollection func(rev uint64) (bool, error)
	lookups           int
	bytes             int64 // of the values that were read
}

// typeAt returns the key's type after a revision, or "" if it cannot be read. For a compacted
// revision it returns the type in the oldest one that can.
func (o *oldVersions) typeAt(rev uint64) string {
	if rev == 0 {
		return "none"
	}
	if o.lookups++; o.isTooLarge || o.lookups > lookupsMax {
		return ""
	}
	t, err := o.sender.doAt(max(rev, o.compactedRev), "TYPE", o.key)
	if err != nil {
		return ""
	}
	return t.Text
}

// complete adds the previous values that this page of history does not contain, and the deadlines
// of the writes that changed no value.
func (o *oldVersions) complete(writes []KeyRevision) {
	began := time.Now()
	for i := range writes {
		w := &writes[i]
		if time.Since(began) < indexSearchTimeMax {
			o.findOverwrittenItems(w)
		}
		for j := range w.Changes {
			c := &w.Changes[j]
			if w.Compacted {
				c.BeforeCompacted = c.needsOldValue && w.mainRev > 1
				continue
			}
			if c.needsOldValue {
				old, err := o.valueAt(w.mainRev-1, c)
				c.BeforeUnread = err != nil
				c.compare(old)
			}
			if c.Kind == "touch" {
				o.explainTouch(c, w.mainRev)
			} else if c.Kind == "set" && c.Unchanged {
				c.Deadline = o.newDeadline(w.mainRev)
			}
		}
	}
}

// findOverwrittenItems adds the indexes and the previous values to a write that has only
// overwritten items of a list. HISTORY shows those like new items.
func (o *oldVersions) findOverwrittenItems(w *KeyRevision) {
	isOther := func(c Change) bool { return c.Kind != "put" || c.Type != "list" || c.newValue == nil }
	if o.isTooLarge || w.Compacted || w.Truncated || w.More > 0 || w.mainRev == 1 || slices.ContainsFunc(w.Changes, isOther) {
		return
	}
	before, errBefore := o.sender.number(w.mainRev-1, "LLEN", o.key)
	after, errAfter := o.sender.number(w.mainRev, "LLEN", o.key)
	if errBefore != nil || errAfter != nil || before != after {
		return
	}
	for i := range w.Changes {
		c := &w.Changes[i]
		for _, index := range o.newIndexesOf(*c.newValue, w.mainRev) {
			if slices.ContainsFunc(w.Changes[:i], func(earlier Change) bool { return earlier.Index == index }) {
				continue
			}
			if old, err := o.sender.doAt(w.mainRev-1, "LINDEX", o.key, index); err == nil {
				c.Index = index
				c.compare(&old.Text)
			}
			break
		}
	}
}

// newIndexesOf returns where a list has an item after a revision, but not before it.
func (o *oldVersions) newIndexesOf(item string, rev uint64) []string {
	args := []string{"LPOS", o.key, item, "COUNT", equalItemsMax, "MAXLEN", strconv.Itoa(oldVersionElementsMax)}
	before, errBefore := o.sender.doAt(rev-1, args...)
	after, errAfter := o.sender.doAt(rev, args...)
	if errBefore != nil || errAfter != nil {
		return nil
	}
	old := textsOf(before.List)
	return slices.DeleteFunc(textsOf(after.List), func(index string) bool { return slices.Contains(old, index) })
}

// explainTouch tells a new deadline from a new collection, which HISTORY shows alike.
func (o *oldVersions) explainTouch(c *Change, rev uint64) {
	switch isSame, err := o.hasSameCollection(rev); {
	case err != nil:
	case isSame:
		c.Deadline = o.newDeadline(rev)
	default:
		c.Kind = "replace"
	}
}

// valueAt returns the whole value that a change has replaced, or nil if there was none.
func (o *oldVersions) valueAt(rev uint64, c *Change) (*string, error) {
	keyType := o.typeAt(rev)
	var args []string
	switch isElement := c.Element != nil; {
	case keyType == "" || keyType == typeBloom || o.bytes > historyBytesMax:
		return nil, errNotRead
	case !isElement && (keyType == "string" || keyType == typeJSON):
		size, err := o.sender.size(rev, keyType, o.key)
		if err != nil || size > historyBytesMax {
			return nil, errNotRead
		}
		if args = []string{"JSON.GET", o.key}; keyType == "string" {
			args = []string{"GETRANGE", o.key, "0", strconv.FormatInt(size, 10)}
		}
	case isElement && keyType == "hash":
		args = []string{"HGET", o.key, c.elementName}
	case isElement && keyType == "zset":
		args = []string{"ZSCORE", o.key, c.elementName}
	case isElement && keyType == typeVectorSet:
		args = []string{"VGETATTR", o.key, c.elementName}
	default:
		return nil, nil
	}
	r, err := o.sender.doAt(rev, args...)
	if err != nil || r.Null {
		return nil, err
	}
	o.bytes += int64(len(r.Text))
	return &r.Text, nil
}

// newDeadline returns Change.Deadline for a revision.
func (o *oldVersions) newDeadline(rev uint64) int64 {
	if o.lookups++; o.isTooLarge || rev == 1 || o.lookups > lookupsMax {
		return 0
	}
	const noKey = -2
	before, errBefore := o.sender.number(rev-1, "PEXPIRETIME", o.key)
	after, errAfter := o.sender.number(rev, "PEXPIRETIME", o.key)
	if errBefore != nil || errAfter != nil || before == after || before == noKey || after == noKey {
		return 0
	}
	return after
}
