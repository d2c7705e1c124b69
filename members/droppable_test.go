package members

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/keyspace"
)

// TestDroppableKeys tries each pair of settings, before the outage and after it.
func TestDroppableKeys(t *testing.T) {
	var all []map[string]string
	for _, limits := range [][3]string{{"", ""}, {"0", "0"}, {"100", "0"}, {"0", "100"}, {"0", "0", "1 99 2 99"}, {"100", "", "2 99"}} {
		for _, policy := range []string{"", "noeviction", "volatile-ttl", "allkeys-lru"} {
			for _, databases := range []string{"", "0", "1", "0,1"} {
				all = append(all, map[string]string{
					"maxmemory": limits[0], "max-data-size": limits[1], "maxmemory-policy": policy, "evict-databases": databases,
					"database-maxmemory": limits[2],
				})
			}
		}
	}
	mayEvict := func(d map[string]string, db string, hasTTL bool) bool {
		return (strings.Contains(d["maxmemory"]+d["max-data-size"], "1") || strings.Contains(d["database-maxmemory"], db)) &&
			(d["maxmemory-policy"] == "allkeys-lru" || d["maxmemory-policy"] == "volatile-ttl" && hasTTL) &&
			(d["evict-databases"] == "" || strings.Contains(d["evict-databases"], db))
	}
	var parsed []keyspace.EvictOptions
	for _, directives := range all {
		parsed = append(parsed, evictableBy(directives))
	}
	for i, before := range all {
		for j, now := range all {
			o := evictableByBoth(parsed[i], parsed[j])
			for db, name := range []string{"0", "1", "2"} {
				for _, hasTTL := range []bool{false, true} {
					drops := o.Policy != keyspace.NoEviction && (hasTTL || !o.Policy.Volatile()) &&
						(len(o.Databases) == 0 || slices.Contains(o.Databases, uint32(db)))
					if drops != (mayEvict(before, name, hasTTL) && mayEvict(now, name, hasTTL)) {
						t.Fatalf("%v, then %v: a key of database %d with a TTL (%t) is dropped: %t", before, now, db, hasTTL, drops)
					}
				}
			}
		}
	}
}

func TestEvictionBeforeALossCountsUntilItsKeysAreDropped(t *testing.T) {
	const groupID = 7
	for _, test := range []struct {
		recorded, dropped powerLoss
		counts            bool
	}{
		{powerLoss{groupID, 5}, powerLoss{}, true},
		{powerLoss{groupID, 5}, powerLoss{groupID, 4}, true},
		{powerLoss{groupID, 5}, powerLoss{groupID - 1, 9}, true},
		{powerLoss{groupID, 5}, powerLoss{groupID, 5}, false},
		{powerLoss{groupID - 1, 5}, powerLoss{}, false},
	} {
		record, _ := json.Marshal(evictionBeforeLoss{Loss: test.recorded.String(), Directives: map[string]string{}})
		state := parseEvictionState([][2]string{{"maxmemory", "100"}, {"maxmemory-policy", "allkeys-lru"},
			{evictableRecord, string(record)}, {droppedRecord, test.dropped.String()}}, groupID)
		if counts := state.droppable(nil).Policy == keyspace.NoEviction; counts != test.counts {
			t.Errorf("%+v: the record counts: %t", test, counts)
		}
	}
}

func TestEditsOfAllMembersProtectKeys(t *testing.T) {
	type edits = []map[string]string
	state := evictionState{current: map[string]string{"maxmemory": "100", "maxmemory-policy": "allkeys-lru", "evict-databases": "0,1"}}
	for _, test := range []struct {
		edits     edits
		policy    keyspace.EvictionPolicy
		databases []uint32
	}{
		{edits{nil, {"maxmemory": "200"}, {"evict-databases": ""}}, keyspace.AllKeysLRU, []uint32{0, 1}},
		{edits{{"maxmemory-policy": "volatile-ttl"}, {"evict-databases": "1,2"}}, keyspace.VolatileTTL, []uint32{1}},
		{edits{{"maxmemory": "0", "max-data-size": "100"}}, keyspace.AllKeysLRU, []uint32{0, 1}},
		{edits{{"maxmemory": "0"}, {"maxmemory-policy": "allkeys-lfu"}}, keyspace.NoEviction, []uint32{0, 1}},
	} {
		if got := state.droppable(test.edits); got.Policy != test.policy || !slices.Equal(got.Databases, test.databases) {
			t.Errorf("with %v, the group drops by %v from %v", test.edits, got.Policy, got.Databases)
		}
	}
}
