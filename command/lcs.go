package command

import (
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

const (
	errLCSType   Error = "ERR The specified keys must contain string values"
	errLCSBoth   Error = "ERR If you want both the length and indexes, please just use IDX."
	errLCSMemory Error = "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len"
)

// lcsOptions are the options of LCS.
type lcsOptions struct {
	lengthOnly, withIndexes, withMatchLength bool
	matchLengthMin                           int64
}

func lcs(c *ReadCall) (resp.Value, error) {
	a, hasA := c.View.Lookup(c.At(1)) // Redis looks at the keys before the options
	b, hasB := c.View.Lookup(c.At(2))
	if hasA && a.Type != mvcc.String || hasB && b.Type != mvcc.String {
		return resp.None, errLCSType
	}
	o, err := c.lcsOptions()
	if err != nil {
		return resp.None, err
	}
	if !keyspace.LCSFits(a.ValueLen, b.ValueLen) { // checked before the values are read from disk
		return resp.None, errLCSMemory
	}
	text, matches, err := c.View.LCS(valueOrEmpty(c.View, a, hasA), valueOrEmpty(c.View, b, hasB))
	switch {
	case err != nil:
		return resp.None, err
	case o.withIndexes:
		return lcsIndexes(o, text, matches), nil
	case o.lengthOnly:
		return resp.Int(int64(len(text))), nil
	}
	return resp.Bulk(text), nil
}

// valueOrEmpty returns the value of a string, or nil if the key does not exist.
func valueOrEmpty(view *keyspace.View, it mvcc.Item, exists bool) []byte {
	if !exists {
		return nil
	}
	return view.Value(it)
}

func (a args) lcsOptions() (o lcsOptions, err error) {
	for i := 3; i < len(a); i++ {
		switch {
		case a.Is(i, "IDX"):
			o.withIndexes = true
		case a.Is(i, "LEN"):
			o.lengthOnly = true
		case a.Is(i, "WITHMATCHLEN"):
			o.withMatchLength = true
		case a.Is(i, "MINMATCHLEN") && i+1 < len(a):
			i++
			if o.matchLengthMin, err = a.Int(i); err != nil {
				return o, err
			}
		default:
			return o, errSyntax
		}
	}
	if o.lengthOnly && o.withIndexes {
		return o, errLCSBoth
	}
	return o, nil
}

func lcsIndexes(o lcsOptions, text []byte, matches []keyspace.LCSMatch) resp.Value {
	list := []resp.Value{}
	for _, m := range matches {
		if int64(m.Len()) < o.matchLengthMin {
			continue
		}
		one := []resp.Value{span(m.AStart, m.AEnd), span(m.BStart, m.BEnd)}
		if o.withMatchLength {
			one = append(one, resp.Int(int64(m.Len())))
		}
		list = append(list, resp.Array(one...))
	}
	return resp.Map(resp.BulkString("matches"), resp.Array(list...), resp.BulkString("len"), resp.Int(int64(len(text))))
}

func span(start, end int) resp.Value { return resp.Array(resp.Int(int64(start)), resp.Int(int64(end))) }
