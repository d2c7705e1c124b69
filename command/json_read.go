package command

import (
	"bytes"

	"github.com/redoubt-db/redoubt/internal/jsondoc"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

func jsonGet(c *ReadCall) (resp.Value, error) {
	var format jsondoc.Format
	var names [][]byte
	var paths []*jsondoc.Path
	w, legacy := c.View.JSONWork(), true
	for i := 2; i < c.Len(); i++ {
		var option *[]byte
		switch {
		case c.Is(i, "NOESCAPE"): // has no effect in Redis either
			continue
		case c.Is(i, "FORMAT") && c.Is(i+1, "STRING"): // the default
			i++
			continue
		case c.Is(i, "FORMAT"):
			return resp.None, unsupportedJSONOption("FORMAT")
		case c.Is(i, "INDENT"):
			option = &format.Indent
		case c.Is(i, "NEWLINE"):
			option = &format.Newline
		case c.Is(i, "SPACE"):
			option = &format.Space
		default:
			if len(paths) > 0 && !w.AsRelease4 { // the size of one path is limited, but not their number
				w.Allocate(jsondoc.ParsedBytes(c.At(i)))
			}
			path, err := c.jsonPath(w, i)
			if err != nil {
				return resp.None, err
			}
			names = append(names, c.At(i))
			paths = append(paths, path)
			legacy = legacy && path.Legacy
			continue
		}
		i++
		if i == c.Len() {
			return WrongArity("JSON.GET"), nil
		}
		*option = c.At(i)
	}
	text, ok, err := c.View.JSON(c.At(1))
	if !ok {
		return resp.Null(), jsonError(err)
	}
	var reply resp.Value
	c.View.Unlocked(func() {
		switch len(paths) {
		case 0:
			w.Allocate(len(text))
		case 1:
			text, err = selectJSON(w, text, paths[0], legacy, paths[0].Text)
		default:
			text, err = selectJSONByName(w, text, names, paths, legacy)
		}
		if err == nil {
			text, err = format.Apply(w, text)
		}
		reply = c.encodeIfLong(resp.Bulk(text))
	})
	return reply, err
}

// selectJSON returns the matches of a path as a JSON array, or the first one if legacy is set. name
// is the path as errors show it.
func selectJSON(w *jsondoc.Work, doc []byte, path *jsondoc.Path, legacy bool, name string) ([]byte, error) {
	matches, err := path.Select(w, nil, doc)
	switch {
	case err != nil:
		return nil, err
	case legacy && len(matches) == 0:
		return nil, noJSONPath(name, "")
	case legacy:
		matches = matches[:1]
	}
	size := len("[]")
	for _, m := range matches {
		size += m.To - m.From + len(",")
	}
	if w.Allocate(size); w.Err() != nil {
		return nil, w.Err()
	}
	if legacy && path.IsRoot() {
		return doc, nil
	} else if legacy {
		return bytes.Clone(matches[0].In(doc)), nil // so that the reply does not keep a copy of the document in memory
	}
	text := append(make([]byte, 0, size), '[')
	for i, m := range matches {
		if i > 0 {
			text = append(text, ',')
		}
		text = append(text, m.In(doc)...)
	}
	return append(text, ']'), nil
}

// selectJSONByName returns an object with the result of selectJSON for each different path.
func selectJSONByName(w *jsondoc.Work, doc []byte, names [][]byte, paths []*jsondoc.Path, legacy bool) ([]byte, error) {
	text, seen := []byte{'{'}, map[string]bool{}
	for i, path := range paths {
		name := string(names[i])
		if seen[name] {
			continue
		}
		value, err := selectJSON(w, doc, path, legacy, name)
		if err != nil {
			return nil, err
		}
		seen[name] = true
		if i > 0 {
			text = append(text, ',')
		}
		w.Allocate(len(name) + len(value))
		text = append(append(jsondoc.AppendQuoted(text, names[i]), ':'), value...)
	}
	return append(text, '}'), nil
}

func jsonMGet(c *ReadCall) (resp.Value, error) {
	w, keys := c.View.JSONWork(), c.args[1:c.Len()-1]
	path, err := c.jsonPath(w, c.Len()-1)
	if err != nil {
		return resp.None, err
	}
	var docs []keyspace.StringReader
	c.View.ForEachKeyBatch(keys, func(first bool, batch [][]byte) {
		if first {
			docs = docs[:0]
		}
		for _, key := range batch {
			doc, _, _ := c.View.JSONText(key) // a key of another type counts as absent
			docs = append(docs, doc)
		}
	})
	list := make([]resp.Value, len(docs))
	for i := 0; i < len(docs) && c.View.Need() == 0; i++ {
		list[i] = resp.Null()
		if docs[i].Len() == 0 {
			continue
		}
		doc := docs[i].Bytes()
		c.View.Unlocked(func() {
			if text, err := selectJSON(w, doc, path, path.Legacy, ""); err == nil {
				list[i] = resp.Bulk(text)
			}
		})
		if err := w.Err(); err != nil {
			return resp.None, err
		}
	}
	if c.View.Need() != 0 {
		return resp.Null(), nil
	}
	reply := resp.Array(list...)
	if reply.Longer(shortReplyMax) {
		c.View.Unlocked(func() { reply = c.encodeIfLong(reply) })
	}
	return reply, nil
}

// jsonQuery is a read with the syntax "key [path]" that describes each match.
type jsonQuery struct {
	keyAt    int
	kind     jsondoc.Kind // of the matches that it describes; 0 means all
	describe func(w *jsondoc.Work, value []byte) resp.Value

	// The replies to a legacy path that has no match, or whose first match is of another kind. A
	// nil function stands for null.
	noMatch   func(path *jsondoc.Path) error
	wrongKind func(path *jsondoc.Path, found jsondoc.Kind) error
	// The reply if there is no key; nil stands for null.
	noKey func(path *jsondoc.Path) (resp.Value, error)
}

func (q jsonQuery) run(c *ReadCall, w *jsondoc.Work) (reply resp.Value, err error) {
	path, err := c.jsonPath(w, q.keyAt+1)
	if err != nil {
		return resp.None, err
	}
	doc, ok, err := c.View.JSON(c.At(q.keyAt))
	if err != nil || !ok && q.noKey == nil {
		return resp.Null(), jsonError(err)
	} else if !ok {
		return q.noKey(path)
	}
	c.View.Unlocked(func() {
		if reply, err = q.answer(w, doc, path); err == nil {
			reply = c.encodeIfLong(reply)
		}
	})
	if err == nil {
		err = w.Err()
	}
	return reply, err
}

func (q jsonQuery) answer(w *jsondoc.Work, doc []byte, path *jsondoc.Path) (resp.Value, error) {
	matches, err := path.Select(w, nil, doc)
	if err != nil {
		return resp.None, err
	}
	if path.Legacy && len(matches) == 0 {
		if q.noMatch == nil {
			return resp.Null(), nil
		}
		return resp.None, q.noMatch(path)
	}
	list := make([]resp.Value, len(matches))
	for i, m := range matches {
		switch kind := jsondoc.KindOf(m.In(doc)); {
		case q.kind == 0 || kind == q.kind:
			list[i] = q.describe(w, m.In(doc))
		case path.Legacy:
			return resp.None, q.wrongKind(path, kind)
		default:
			list[i] = resp.Null()
		}
		if path.Legacy {
			return list[0], nil
		}
	}
	return resp.Array(list...), nil
}

func pathIsMissing(path *jsondoc.Path) error { return noJSONPath(path.Text, "") }

// keyIsRequired is jsonQuery.noKey for commands that reply with null only to a legacy path.
func keyIsRequired(path *jsondoc.Path) (resp.Value, error) {
	if path.Legacy {
		return resp.Null(), nil
	}
	return resp.None, errJSONNoKey
}

func expectKind(want jsondoc.Kind) func(*jsondoc.Path, jsondoc.Kind) error {
	return func(_ *jsondoc.Path, found jsondoc.Kind) error { return wrongJSONKind(want, found.String()) }
}

func describeLen(w *jsondoc.Work, value []byte) resp.Value { return resp.Int(int64(jsonLen(w, value))) }

func jsonType(c *ReadCall) (resp.Value, error) {
	reply, err := jsonQuery{keyAt: 1, describe: func(_ *jsondoc.Work, value []byte) resp.Value {
		return resp.BulkString(jsondoc.KindOf(value).String())
	}}.run(c, c.View.JSONWork())
	if c.Proto == resp.RESP3 {
		reply = resp.Array(reply)
	}
	return reply, err
}

func jsonStrLen(c *ReadCall) (resp.Value, error) {
	return jsonQuery{keyAt: 1, kind: jsondoc.String, describe: describeLen, noKey: keyIsRequired, noMatch: pathIsMissing,
		wrongKind: expectKind(jsondoc.String)}.run(c, c.View.JSONWork())
}

func jsonArrLen(c *ReadCall) (resp.Value, error) {
	return jsonQuery{keyAt: 1, kind: jsondoc.Array, describe: describeLen, noKey: keyIsRequired, noMatch: pathIsMissing,
		wrongKind: func(path *jsondoc.Path, _ jsondoc.Kind) error { return noJSONPath(path.Text, "not an array") },
	}.run(c, c.View.JSONWork())
}

func jsonObjLen(c *ReadCall) (resp.Value, error) {
	return jsonQuery{keyAt: 1, kind: jsondoc.Object, describe: describeLen, wrongKind: expectKind(jsondoc.Object),
		noKey: func(path *jsondoc.Path) (resp.Value, error) {
			if path.Legacy {
				return resp.Null(), nil
			}
			return resp.None, noJSONPath(path.Text, "not an object")
		}}.run(c, c.View.JSONWork())
}

// replyValueBytes is the memory of one element of a reply, without its text.
const replyValueBytes = 128

func jsonObjKeys(c *ReadCall) (resp.Value, error) {
	return jsonQuery{keyAt: 1, kind: jsondoc.Object, noKey: keyIsRequired,
		wrongKind: func(path *jsondoc.Path, _ jsondoc.Kind) error { return noJSONPath(path.Text, "not an object") },
		describe: func(w *jsondoc.Work, object []byte) resp.Value {
			var names []resp.Value
			for name, value := range jsondoc.Members(object) {
				if !w.Scan(len(value)) || !w.Allocate(replyValueBytes+len(name)) {
					break
				}
				names = append(names, resp.Bulk(jsondoc.Unquote(name)))
			}
			return resp.Array(names...)
		}}.run(c, c.View.JSONWork())
}

func jsonArrIndex(c *ReadCall) (resp.Value, error) {
	w := c.View.JSONWork()
	start, err := c.jsonInt(4, 0)
	if err != nil {
		return resp.None, err
	}
	stop, err := c.jsonInt(5, 0)
	if err != nil {
		return resp.None, err
	}
	var wanted []byte
	if c.View.Unlocked(func() { wanted, err = parseJSON(w, c.At(3)) }); err != nil {
		return resp.None, err
	}
	return jsonQuery{keyAt: 1, kind: jsondoc.Array, noMatch: pathIsMissing, wrongKind: expectKind(jsondoc.Array),
		noKey: func(path *jsondoc.Path) (resp.Value, error) { return resp.None, pathIsMissing(path) },
		describe: func(w *jsondoc.Work, array []byte) resp.Value {
			n, i := jsonLen(w, array), int64(0)
			from, to := int64(clampIndex(start, n)), stop
			if stop <= 0 { // 0 is the end
				to += int64(n)
			}
			for item := range jsondoc.Items(array) {
				if i >= to || !w.Scan(len(item)) {
					break
				}
				if i >= from && jsondoc.Equal(w, item, wanted) {
					return resp.Int(i)
				}
				i++
			}
			return resp.Int(-1)
		}}.run(c, w)
}

func jsonResp(c *ReadCall) (resp.Value, error) {
	return jsonQuery{keyAt: 1, describe: c.notation().jsonAsReply, noMatch: pathIsMissing}.run(c, c.View.JSONWork())
}

// jsonAsReply converts a value for JSON.RESP. An array or an object becomes a list that starts with
// its opening bracket.
func (n notation) jsonAsReply(w *jsondoc.Work, value []byte) resp.Value {
	if !w.Scan(len(value)) || !w.Allocate(replyValueBytes) {
		return resp.Null()
	}
	var list []resp.Value
	switch jsondoc.KindOf(value) {
	case jsondoc.Null:
		return resp.Null()
	case jsondoc.Bool:
		return resp.Simple(string(value))
	case jsondoc.String:
		w.Allocate(len(value))
		return resp.Bulk(jsondoc.Unquote(value))
	case jsondoc.Integer, jsondoc.Number:
		w.CountNumber(value)
		return n.jsonNumber(value)
	case jsondoc.Array:
		list = append(list, resp.Simple("["))
		for item := range jsondoc.Items(value) {
			if list = append(list, n.jsonAsReply(w, item)); w.Stopped() {
				break
			}
		}
	case jsondoc.Object:
		list = append(list, resp.Simple("{"))
		for name, member := range jsondoc.Members(value) {
			if list = append(list, n.jsonAsReply(w, name), n.jsonAsReply(w, member)); w.Stopped() {
				break
			}
		}
	}
	return resp.Array(list...)
}

func jsonMemory(c *ReadCall) (resp.Value, error) {
	return jsonQuery{keyAt: 2, noMatch: pathIsMissing,
		describe: func(_ *jsondoc.Work, value []byte) resp.Value { return resp.Int(int64(len(value))) },
		noKey: func(path *jsondoc.Path) (resp.Value, error) {
			if path.Legacy {
				return resp.Int(0), nil
			}
			return resp.Array(), nil
		}}.run(c, c.View.JSONWork())
}
