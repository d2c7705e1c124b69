package command

import (
	"bytes"

	"github.com/redoubt-db/redoubt/internal/jsondoc"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// jsonWrites are the commands that change documents. Even a small change reads the document, so all
// of them are DataDependent.
func jsonWrites() []Spec {
	write := func(name, syntax, summary string, arity Arity, flags Flags, handler func(*WriteCall) (resp.Value, error)) Spec {
		s := jsonSpec(name, syntax, summary, arity)
		s.Write = handler
		s.Flags = flags
		s.WriteSize = DataDependent()
		s.Keys = KeyAt(1).As("RW access update")
		return s
	}
	set := write("JSON.SET", "key path value [NX | XX]", "Write a JSON value at a path, creating the document if the path is its root.",
		AtLeast(4), DenyOOM, jsonSet)
	merge := write("JSON.MERGE", "key path value", "Apply a merge patch to the matches of a path.", AtLeast(4), DenyOOM, jsonMerge)
	mSet := write("JSON.MSET", "key path value [key path value ...]", "Write JSON values in several documents, atomically.", AtLeast(4),
		DenyOOM, jsonMSet)
	mSet.Keys = KeysFromTo(1, -1, 3).As("RW access update")
	set.IsIdempotent, mSet.IsIdempotent, merge.IsIdempotent = withAnyArgs, withAnyArgs, withAnyArgs
	del := write("JSON.DEL", "key [path]", "Remove the matches of a path; the key goes with the root.", Between(2, 3), 0, jsonDel)
	forget := write("JSON.FORGET", "key [path]", "Act as JSON.DEL.", Between(2, 3), 0, jsonDel)
	del.IsIdempotent, forget.IsIdempotent = withRootPath, withRootPath
	arithmetic := func(name, summary, event string, op jsondoc.Operator) Spec {
		return write(name, "key path value", summary, Exactly(4), 0, func(c *WriteCall) (resp.Value, error) {
			return jsonCompute(c, op, event)
		})
	}
	return []Spec{
		set, mSet, merge, del, forget,
		write("JSON.CLEAR", "key [path]", "Empty the matching arrays and objects, and make the matching numbers 0.", Between(2, 3), 0,
			jsonClear),
		write("JSON.TOGGLE", "key path", "Invert each matching boolean.", Exactly(3), 0, jsonToggle),
		arithmetic("JSON.NUMINCRBY", "Add to each matching number.", "json.numincrby", jsondoc.Add),
		arithmetic("JSON.NUMMULTBY", "Scale each matching number by a factor.", "json.nummultby", jsondoc.Multiply),
		arithmetic("JSON.NUMPOWBY", "Raise each matching number to a power.", "json.numpowby", jsondoc.Power),
		write("JSON.STRAPPEND", "key [path] value", "Extend each matching string.", Between(3, 4), DenyOOM, jsonStrAppend),
		write("JSON.ARRAPPEND", "key path value [value ...]", "Add values at the end of each matching array.", AtLeast(4), DenyOOM,
			jsonArrAppend),
		write("JSON.ARRINSERT", "key path index value [value ...]", "Add values at a position of each matching array.", AtLeast(5), DenyOOM,
			jsonArrInsert),
		write("JSON.ARRPOP", "key [path [index]]", "Take one element out of each matching array, by default the last.", Between(2, 4), 0,
			jsonArrPop),
		write("JSON.ARRTRIM", "key path start stop", "Keep only a range of each matching array.", Exactly(5), 0, jsonArrTrim),
	}
}

// jsonTarget is a document and a path in it.
type jsonTarget struct {
	keyspace.Document
	w    *jsondoc.Work
	path *jsondoc.Path
}

// jsonTarget opens the key in argument keyAt, with the path in argument pathAt, if there is one.
func (c *WriteCall) jsonTarget(keyAt, pathAt int) (t jsonTarget, err error) {
	t.w = c.Tx.JSONWork()
	if t.Document, err = c.Tx.JSON(c.At(keyAt)); err != nil {
		return t, jsonError(err)
	}
	t.path, err = c.jsonPath(t.w, pathAt)
	return t, err
}

// edit returns an editor and the matches of the path. The document must exist.
func (t *jsonTarget) edit() (*jsondoc.Editor, []jsondoc.Match, error) {
	if !t.Exists() {
		return nil, nil, errJSONNoKey
	}
	e := t.Edit(t.w)
	matches, err := t.path.Select(t.w, nil, e.Doc)
	if err == nil {
		e.Grow(len(matches))
	}
	return &e, matches, err
}

// jsonSetMode says what JSON.SET and its relatives do.
type jsonSetMode struct {
	onlyNew, onlyExisting, merge bool
	event                        string
}

// jsonSetOptions parses the options after the value. Conditions are an error for a merge.
func (a args) jsonSetOptions(m *jsonSetMode) error {
	for i := 4; i < len(a); i++ {
		switch canBeConditional := !m.merge && !m.onlyNew && !m.onlyExisting; {
		case a.Is(i, "NX") && canBeConditional:
			m.onlyNew = true
		case a.Is(i, "XX") && canBeConditional:
			m.onlyExisting = true
		case a.Is(i, "FORMAT") && (a.Is(i+1, "JSON") || a.Is(i+1, "STRING")): // the default
			i++
		case a.Is(i, "FORMAT"), a.Is(i, "FPHA"):
			return unsupportedJSONOption(string(bytes.ToUpper(a[i])))
		default:
			return errSyntax
		}
	}
	return nil
}

func jsonSet(c *WriteCall) (resp.Value, error) { return jsonSetOne(c, jsonSetMode{event: "json.set"}) }

func jsonMerge(c *WriteCall) (resp.Value, error) {
	return jsonSetOne(c, jsonSetMode{merge: true, event: "json.merge"})
}

func jsonSetOne(c *WriteCall, m jsonSetMode) (resp.Value, error) {
	if err := c.jsonSetOptions(&m); err != nil {
		return resp.None, err
	}
	if done, err := c.setJSON(1, m); !done {
		return resp.Null(), err
	}
	return resp.OK(), nil
}

// jsonMSet replies with null, as JSON.SET does, if one of the paths has no parent.
func jsonMSet(c *WriteCall) (resp.Value, error) {
	if c.Len()%3 != 1 {
		return WrongArity("JSON.MSET"), nil
	}
	reply := resp.OK()
	for i := 1; i < c.Len(); i += 3 {
		done, err := c.setJSON(i, jsonSetMode{event: "json.mset"})
		if err != nil {
			return resp.None, err
		}
		if !done && c.Tx.Since(keyspace.SemanticsOfJSONFilters) {
			reply = resp.Null()
		}
	}
	return reply, nil
}

// setJSON handles a key, a path and a value that start at argument i. It reports whether it has
// changed the document.
func (c *WriteCall) setJSON(i int, m jsonSetMode) (bool, error) {
	t, err := c.jsonTarget(i, i+1)
	if err != nil {
		return false, err
	}
	value, err := parseJSON(t.w, c.At(i+2))
	switch {
	case err != nil, !t.Exists() && m.onlyExisting, t.Exists() && t.path.IsRoot() && m.onlyNew:
		return false, err
	case t.path.IsRoot() && !(t.Exists() && m.merge):
		err = t.Put(value, m.event)
		return err == nil, err
	case !t.Exists():
		return false, errJSONNotRoot
	}
	e, matches, err := t.edit()
	switch {
	case err != nil:
	case m.onlyNew && !t.path.IsStatic():
		err = errJSONNotStatic
	case len(matches) == 0 && !m.onlyExisting:
		err = addJSONMember(e, t.path, value)
	case m.merge:
		e.Merge(matches, value)
	case !m.onlyNew:
		depth := jsondoc.Depth(value)
		for _, match := range matches {
			e.Replace(match, value, depth)
		}
	}
	if err != nil {
		return false, err
	}
	changes, err := t.Save(e, m.event)
	return changes > 0, err
}

// addJSONMember adds the member that a path without matches names, if its parent is an object.
func addJSONMember(e *jsondoc.Editor, path *jsondoc.Path, value []byte) error {
	if !path.IsStatic() {
		return errJSONNotStatic
	}
	parent, name := path.Split()
	if name == nil {
		return errJSONSetIndex
	}
	objects, err := parent.Select(e.Work, nil, e.Doc)
	if len(objects) == 1 && jsondoc.KindOf(objects[0].In(e.Doc)) == jsondoc.Object {
		e.AddMember(objects[0], name, value)
	}
	return err
}

func jsonDel(c *WriteCall) (resp.Value, error) {
	t, err := c.jsonTarget(1, 2)
	if err != nil || !t.Exists() {
		return resp.Int(0), err
	}
	if t.path.IsRoot() {
		t.Delete("json.del")
		return resp.Int(1), t.w.Err()
	}
	e, matches, err := t.edit()
	if err != nil {
		return resp.None, err
	}
	for _, m := range matches {
		if m.Depth > 0 { // a filter can match a document that is a scalar
			e.Remove(m)
		}
	}
	removed, err := t.SaveOrDelete(e, "json.del")
	return resp.Int(int64(removed)), err
}

func jsonClear(c *WriteCall) (resp.Value, error) {
	t, err := c.jsonTarget(1, 2)
	if err != nil {
		return resp.None, err
	}
	e, matches, err := t.edit()
	if err != nil {
		return resp.None, err
	}
	for _, m := range matches {
		value := m.In(e.Doc)
		switch kind := jsondoc.KindOf(value); {
		case kind == jsondoc.Array && len(value) > len("[]"):
			e.Replace(m, []byte("[]"), 1)
		case kind == jsondoc.Object && len(value) > len("{}"):
			e.Replace(m, []byte("{}"), 1)
		case kind.IsNumber() && len(bytes.Trim(value, "-.0")) > 0:
			e.Replace(m, []byte("0"), 0)
		}
	}
	cleared, err := t.Save(e, "json.clear")
	return resp.Int(int64(cleared)), err
}

// jsonChange is a write that changes each match of one kind.
type jsonChange struct {
	event     string
	kind      jsondoc.Kind // Number includes Integer
	otherwise string       // for the error if a legacy path has no such match
	change    func(e *jsondoc.Editor, m jsondoc.Match) (resp.Value, error)
}

// apply returns the replies for all matches, and the last one for a match of the right kind, which
// is None if there is none.
func (j jsonChange) apply(t *jsonTarget) (list []resp.Value, last resp.Value, err error) {
	e, matches, err := t.edit()
	if err != nil {
		return nil, resp.None, err
	}
	list, last = make([]resp.Value, len(matches)), resp.None
	for i, m := range matches {
		kind := jsondoc.KindOf(m.In(e.Doc))
		list[i] = resp.Null()
		if kind == j.kind || kind.IsNumber() && j.kind.IsNumber() {
			if last, err = j.change(e, m); err != nil {
				return nil, resp.None, err
			}
			list[i] = last
		}
	}
	_, err = t.Save(e, j.event)
	return list, last, err
}

func (j jsonChange) run(t *jsonTarget) (resp.Value, error) {
	switch list, last, err := j.apply(t); {
	case err != nil || !t.path.Legacy:
		return resp.Array(list...), err
	case last.IsNone():
		return resp.None, noJSONPath(t.path.Text, j.otherwise)
	default:
		return last, nil
	}
}

func jsonToggle(c *WriteCall) (resp.Value, error) {
	t, err := c.jsonTarget(1, 2)
	if err != nil {
		return resp.None, err
	}
	return jsonChange{"json.toggle", jsondoc.Bool, "not a bool", func(e *jsondoc.Editor, m jsondoc.Match) (resp.Value, error) {
		value, n := []byte("true"), int64(1)
		if bytes.Equal(m.In(e.Doc), value) {
			value, n = []byte("false"), 0
		}
		if e.Replace(m, value, 0); t.path.Legacy {
			return resp.Bulk(value), nil
		}
		return resp.Int(n), nil
	}}.run(&t)
}

// jsonCompute replies with a list of numbers in RESP3, and with JSON text in RESP2.
func jsonCompute(c *WriteCall, op jsondoc.Operator, event string) (resp.Value, error) {
	t, err := c.jsonTarget(1, 2)
	if err != nil {
		return resp.None, err
	}
	operand, err := parseJSON(t.w, c.At(3))
	if err != nil {
		return resp.None, err
	}
	j := jsonChange{event, jsondoc.Number, "does not contains a number", func(e *jsondoc.Editor, m jsondoc.Match) (resp.Value, error) {
		if !jsondoc.KindOf(operand).IsNumber() {
			return resp.None, errJSONNumber
		}
		result, err := op.Compute(t.w, m.In(e.Doc), operand)
		if err == nil {
			e.Replace(m, result, 0)
		}
		return resp.Bulk(result), err
	}}
	list, last, err := j.apply(&t)
	switch {
	case err != nil:
		return resp.None, err
	case c.Proto == resp.RESP3:
		for i, v := range list {
			if !v.IsNull() {
				list[i] = c.notation().jsonNumber(v.Text())
			}
		}
		return resp.Array(list...), nil
	case t.path.Legacy && last.IsNone():
		// a reply and not an error, so that the outcome on members with another protocol is the
		// same
		return ErrorReply(noJSONPath(t.path.Text, j.otherwise)), nil
	case t.path.Legacy:
		return last, nil
	}
	text := []byte{'['}
	for i, v := range list {
		if i > 0 {
			text = append(text, ',')
		}
		if text = append(text, v.Text()...); v.IsNull() {
			text = append(text, "null"...)
		}
	}
	return resp.Bulk(append(text, ']')), nil
}

func jsonStrAppend(c *WriteCall) (resp.Value, error) {
	pathAt := 2
	if c.Len() == 3 {
		pathAt = c.Len() // there is none
	}
	t, err := c.jsonTarget(1, pathAt)
	if err != nil {
		return resp.None, err
	}
	tail, err := parseJSON(t.w, c.At(c.Len()-1))
	if err != nil {
		return resp.None, err
	}
	return jsonChange{"json.strappend", jsondoc.String, "not a string", func(e *jsondoc.Editor, m jsondoc.Match) (resp.Value, error) {
		if jsondoc.KindOf(tail) != jsondoc.String {
			const shownMax = 128
			return resp.None, wrongJSONKind(jsondoc.String, string(tail[:min(len(tail), shownMax)]))
		}
		e.AppendToString(m, tail)
		return resp.Int(int64(jsonLen(t.w, m.In(e.Doc)) + jsonLen(t.w, tail))), nil
	}}.run(&t)
}

// changeArrays runs a write on the arrays at the path in argument 2. fn receives the length of
// each.
func (c *WriteCall) changeArrays(event string, fn func(e *jsondoc.Editor, array jsondoc.Match, n int) (resp.Value, error)) (
	resp.Value, error,
) {
	t, err := c.jsonTarget(1, 2)
	if err != nil {
		return resp.None, err
	}
	return jsonChange{event, jsondoc.Array, "not an array", func(e *jsondoc.Editor, m jsondoc.Match) (resp.Value, error) {
		return fn(e, m, jsonLen(t.w, m.In(e.Doc)))
	}}.run(&t)
}

// insertJSONItems inserts the values from argument from on into arrays, at an index that may count
// from the end. A nil index is the end.
func (c *WriteCall) insertJSONItems(event string, index *int64, from int) (resp.Value, error) {
	var items []byte
	w, depth := c.Tx.JSONWork(), 0
	for i, text := range c.From(from) {
		item, err := parseJSON(w, text)
		if err != nil {
			return resp.None, err
		}
		if i > 0 {
			items = append(items, ',')
		}
		items, depth = append(items, item...), max(depth, jsondoc.Depth(item))
	}
	return c.changeArrays(event, func(e *jsondoc.Editor, array jsondoc.Match, n int) (resp.Value, error) {
		switch {
		case index == nil || *index == int64(n):
			e.Append(array, items, depth)
		case *index < -int64(n) || *index > int64(n):
			return resp.None, errJSONIndex
		default:
			e.InsertBefore(e.Item(array, clampIndex(*index, n)), items, depth)
		}
		return resp.Int(int64(n + c.Len() - from)), nil
	})
}

func jsonArrAppend(c *WriteCall) (resp.Value, error) {
	return c.insertJSONItems("json.arrappend", nil, 3)
}

func jsonArrInsert(c *WriteCall) (resp.Value, error) {
	index, err := c.jsonInt(3, 0)
	if err != nil {
		return resp.None, err
	}
	return c.insertJSONItems("json.arrinsert", &index, 4)
}

func jsonArrPop(c *WriteCall) (resp.Value, error) {
	if c.Is(2, "FORMAT") && c.Len() > 3 {
		return resp.None, unsupportedJSONOption("FORMAT")
	}
	index, err := c.jsonInt(3, -1)
	if err != nil {
		return resp.None, err
	}
	return c.changeArrays("json.arrpop", func(e *jsondoc.Editor, array jsondoc.Match, n int) (resp.Value, error) {
		if n == 0 {
			return resp.Null(), nil
		}
		item := e.Item(array, clampIndex(index, n))
		e.Remove(item)
		e.Work.Allocate(item.To - item.From)
		return resp.Bulk(bytes.Clone(item.In(e.Doc))), nil
	})
}

func jsonArrTrim(c *WriteCall) (resp.Value, error) {
	start, err := c.jsonInt(3, 0)
	if err != nil {
		return resp.None, err
	}
	stop, err := c.jsonInt(4, 0)
	if err != nil {
		return resp.None, err
	}
	return c.changeArrays("json.arrtrim", func(e *jsondoc.Editor, array jsondoc.Match, n int) (resp.Value, error) {
		first, last := clampIndex(start, n), clampIndex(stop, n)
		if n == 0 || start >= int64(n) || first > last {
			e.Replace(array, []byte("[]"), 1)
			return resp.Int(0), nil
		}
		e.Keep(array, e.Item(array, first), e.Item(array, last))
		return resp.Int(int64(last - first + 1)), nil
	})
}
