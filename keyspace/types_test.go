package keyspace

import (
	"testing"

	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/rdb"
)

func TestTypeTableHasNoGaps(t *testing.T) {
	names := map[string]bool{TypeName(0): true}
	for typ := mvcc.String; typ < mvcc.TypeEnd; typ++ {
		row := &types[typ]
		for property, ok := range map[string]bool{
			"a name of its own":     row.name != "" && !names[row.name],
			"a semantics version":   row.semanticsMin != 0 || typ <= mvcc.Hash, // the types of the first release
			"an rdbType of its own": row.rdbType != 0 && typeOfDump(&rdb.Value{Type: row.rdbType}) == typ,
			"encodings":             row.compactEncoding != "" && row.largeEncoding != "",
			"dumpValue":             typ.HasValue() == (row.dumpValue != nil),
			"restoreValue":          typ.HasValue() == (row.restoreValue != nil),
			"dumpElements":          typ.HasElements() == (row.dumpElements != nil),
			"restoreElements":       typ.HasElements() == (row.restoreElements != nil),
			"id":                    typ.HasElements() == (row.elementIDKind != 0),
			"value": typ.HasElements() == (row.elementValueKind != 0) &&
				typ.HasScores() == (row.elementValueKind == ValueScore),
		} {
			if !ok {
				t.Errorf("type %d (%s): %s is missing, or does not fit its shape", typ, row.name, property)
			}
		}
		names[row.name] = true
	}
}
