package settings

import (
	"encoding/json"
	"maps"
	"testing"

	"github.com/redoubt-db/redoubt/internal/edits"
)

// TestRecordsOfEarlierReleases also checks that they mean the same in today's form.
func TestRecordsOfEarlierReleases(t *testing.T) {
	const missing = edits.Missing
	for text, want := range map[string]edits.Record{
		`{"maxmemory":"1"}`:                           {"maxmemory": {Value: "1", Original: missing}},
		`{"maxmemory":"1","rewritten/maxmemory":"2"}`: {"maxmemory": {Value: "2", Original: missing}},
		`{"maxmemory":"1","passed/maxmemory":"1 2","node/replicaof":"a 1"}`: {
			"maxmemory": {Value: "1", Original: "1", HadEdit: "1 2"}, sourceEntry: {Value: "a 1", Original: "a 1"},
		},
		`{"maxmemory":"1","databases":"2","added/databases":"yes","node/replicaof":""}`: {
			"maxmemory": {Value: "1", Original: edits.Unknown}, "databases": {Value: "2", Original: missing},
		},
		`{"maxmemory":"1","added/maxmemory":"yes","node/replicaof":"","node/promoted":"a 1"}`: {
			"maxmemory": {Value: "1", Original: missing}, sourceEntry: {Value: missing, Original: "a 1"},
		},
	} {
		var entries map[string]string
		if err := json.Unmarshal([]byte(text), &entries); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			got := decodeRecord(entries, nil)
			if !maps.Equal(got, want) {
				t.Errorf("%s, as %q: got %q, want %q", text, entries, got, want)
			}
			encodeRecord(entries, got)
		}
	}
}
