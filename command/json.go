package command

import (
	"bytes"
	"errors"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/internal/jsondoc"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// JSONs are the commands on JSON documents. With a path that starts with $, most reply with a list
// that has one element for each match, which is null if the match is of the wrong kind. With a
// legacy path they reply with one value, or with an error.
func JSONs() []Spec {
	read := func(name, syntax, summary string, arity Arity, handler func(*ReadCall) (resp.Value, error)) Spec {
		s := jsonSpec(name, syntax, summary, arity)
		s.Read = handler
		s.ReadSize = ReadSize{Strings: ReadsStrings, Slow: FollowsPaths}
		return s
	}
	returning := func(s Spec) Spec {
		s.ReadSize.Strings, s.ReadSize.Elements = ReturnsStrings, ReturnsAll
		return s
	}
	mGet := returning(read("JSON.MGET", "key [key ...] path", "Read the same path in several documents.", AtLeast(3), jsonMGet))
	mGet.Keys, mGet.Split = KeysFromTo(1, -2, 1), Split{Join: JoinByKey}
	memory := read("MEMORY", "key [path]", "Tell how many bytes the matches of a path take.", Between(3, 4), jsonMemory)
	memory.Keys, memory.RedisDifference = KeyAt(2), "The size is that of the value's text."
	help := jsonSpec("HELP", "", HelpSummary, Exactly(2))
	help.Keys = KeyPositions{}
	help.Complexity = "O(1)"
	help.Flags = Loading | Stale | Immediate
	help.Read = func(*ReadCall) (resp.Value, error) { // the JSON module has a layout of its own
		return resp.Array(resp.BulkString(memory.usage()+" - "+memory.Summary), resp.BulkString("HELP - "+HelpSummary)), nil
	}
	debug := jsonSpec("JSON.DEBUG", "", "Groups the subcommands that inspect JSON documents.", AtLeast(2))
	debug.Keys = KeyPositions{}
	debug.ACLCategories = 0
	debug.Complexity = ContainerComplexity
	debug.Subcommands = []Spec{memory, help}
	return append(jsonWrites(),
		returning(read("JSON.GET", "key [INDENT indent] [NEWLINE newline] [SPACE space] [path [path ...]]",
			"Read a document, or the matches of paths, as JSON text.", AtLeast(2), jsonGet)),
		mGet,
		returning(read("JSON.RESP", "key [path]", "Read the matches of a path as nested RESP values.", Between(2, 3), jsonResp)),
		read("JSON.TYPE", "key [path]", "Name the JSON type of each match.", Between(2, 3), jsonType),
		read("JSON.STRLEN", "key [path]", "Measure each matching string.", Between(2, 3), jsonStrLen),
		read("JSON.ARRLEN", "key [path]", "Count the elements of each matching array.", Between(2, 3), jsonArrLen),
		read("JSON.ARRINDEX", "key path value [start [stop]]", "Locate a value in each matching array.", Between(4, 6), jsonArrIndex),
		read("JSON.OBJLEN", "key [path]", "Count the members of each matching object.", Between(2, 3), jsonObjLen),
		returning(read("JSON.OBJKEYS", "key [path]", "Name the members of each matching object.", Between(2, 3), jsonObjKeys)),
		debug,
	)
}

func jsonSpec(name, syntax, summary string, arity Arity) Spec {
	return Spec{Name: name, Syntax: syntax, Summary: summary, SinceVersion: "8.0.0", DocGroup: "json",
		Complexity: "O(B) for a document of B bytes.", Arity: arity, Keys: KeyAt(1), ACLCategories: acl.JSON,
		SemanticsMin: keyspace.SemanticsOfDocuments}
}

// Errors of JSON commands.
const (
	errJSONWrongType Error = "Existing key has wrong Redis type"
	errJSONNoKey     Error = "ERR could not perform this operation on a key that doesn't exist"
	errJSONNotRoot   Error = "ERR new objects must be created at the root"
	errJSONNotStatic Error = "ERR wrong static path"
	errJSONSetIndex  Error = "ERR array index out of range"
	errJSONIndex     Error = "ERR index out of bounds"
	errJSONNumber    Error = "ERR bad input number"
	errJSONInteger   Error = "Couldn't parse as integer"
)

// jsonError returns the reply for an error of a JSON command.
func jsonError(err error) error {
	var syntax *jsondoc.SyntaxError
	var path *jsondoc.PathError
	switch {
	case errors.Is(err, keyspace.ErrWrongType):
		return errJSONWrongType
	case errors.As(err, &syntax), errors.As(err, &path):
		return Error(err.Error())
	}
	return err
}

// noJSONPath is the error for a legacy path without a match. otherwise is "", or the alternative
// that the match is of the wrong kind.
func noJSONPath(path, otherwise string) Error {
	if otherwise != "" {
		otherwise = " or " + otherwise
	}
	return Error("ERR Path '" + path + "' does not exist" + otherwise)
}

func wrongJSONKind(want jsondoc.Kind, found string) Error {
	return Error("WRONGTYPE wrong type of path value - expected " + want.String() + " but found " + found)
}

func unsupportedJSONOption(name string) Error {
	return Error("ERR the option " + name + " is not supported")
}

// jsonPath parses argument i, or returns the legacy root if there is no such argument.
func (a args) jsonPath(w *jsondoc.Work, i int) (*jsondoc.Path, error) {
	text := []byte(".")
	if i < len(a) {
		text = a[i]
	}
	// Parsing a byte of a path takes as long as scanning this many of a document.
	const slowness, filterSlowness = 32, 400
	if bytes.IndexByte(text, '?') >= 0 {
		w.Scan(min(len(text), jsondoc.PathBytesMax) * filterSlowness)
	}
	if !w.Scan(min(len(text), jsondoc.PathBytesMax) * slowness) {
		return nil, w.Err()
	}
	path, err := jsondoc.ParsePath(text)
	if err != nil {
		return nil, jsonError(err)
	}
	return path, nil
}

// jsonInt is argument i as an integer, or the default if there is no such argument.
func (a args) jsonInt(i int, otherwise int64) (int64, error) {
	if i >= len(a) {
		return otherwise, nil
	}
	if n, ok := parseInt(a[i]); ok {
		return n, nil
	}
	return 0, errJSONInteger
}

func parseJSON(w *jsondoc.Work, text []byte) ([]byte, error) {
	value, err := jsondoc.Parse(w, text)
	if err != nil {
		return nil, jsonError(err)
	}
	return value, nil
}

// jsonLen returns the length of a string in bytes, or the number of items or members.
func jsonLen(w *jsondoc.Work, value []byte) int {
	switch {
	case !w.Scan(len(value)):
		return 0
	case jsondoc.KindOf(value) == jsondoc.String:
		return len(jsondoc.Unquote(value))
	}
	return jsondoc.Len(value)
}

// jsonNumber returns a number as an integer or a double.
func (n notation) jsonNumber(value []byte) resp.Value {
	if i, ok := jsondoc.Int(value); ok {
		return resp.Int(i)
	}
	return n.double(jsondoc.Float(value))
}

// clampIndex converts an index that may count from the end into the nearest one among n > 0 items.
func clampIndex(index int64, n int) int {
	if index < 0 {
		index += int64(n)
	}
	return int(max(min(index, int64(n)-1), 0))
}
