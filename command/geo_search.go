package command

import (
	"math"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// geoSearches are the commands that search for members in an area.
func geoSearches() []Spec {
	const (
		searchCost = "O(log N + C + M log M) for N members, C in the cells that cover the area, and M sorted matches."
		radiusCost = "O(log N + C + M log M) for N members, C in the cells that cover the area, and M sorted matches."
		area       = "[FROMMEMBER member | FROMLONLAT longitude latitude] <BYRADIUS radius <M | KM | FT | MI> | BYBOX width height <M | " +
			"KM | FT | MI> | BYPOLYGON num-vertices longitude latitude [longitude latitude ...]> [ASC | DESC] [COUNT count [ANY]]"
		shown      = " [WITHCOORD] [WITHDIST] [WITHHASH]"
		radius     = "radius <M | KM | FT | MI>" + shown + " [COUNT count [ANY]] [ASC | DESC]"
		stored     = " [STORE key] [STOREDIST key]"
		nearPoint  = "Find the members around a point, and optionally store them."
		nearMember = "Find the members around another member, and optionally store them."
	)
	return []Spec{
		{Name: "GEOSEARCH", SinceVersion: "6.2.0", DocGroup: "geo",
			Syntax:     "key " + area + shown,
			Summary:    "Find the members within a circle, a rectangle or a polygon.",
			Complexity: searchCost,
			Arity:      AtLeast(7), Keys: KeyAt(1), ACLCategories: acl.Geo,
			Read: geoSearch},
		{Name: "GEOSEARCHSTORE", SinceVersion: "6.2.0", DocGroup: "geo",
			Syntax:     "destination source " + area + " [STOREDIST]",
			Summary:    "Write the result of GEOSEARCH to a key.",
			Complexity: searchCost,
			Arity:      AtLeast(8),
			Keys: KeysFromTo(1, 2, 1).WithSpecs(KeySpec{BeginIndex: 1, AccessFlags: "OW update"}, KeySpec{
				BeginIndex: 2, AccessFlags: "RO access",
			}),
			Flags: DenyOOM, ACLCategories: acl.Geo,
			Write: geoSearchStore, WriteSize: DataDependent()},
		{Name: "GEORADIUS", SinceVersion: "3.2.0", DocGroup: "geo",
			Syntax:          "key longitude latitude " + radius + stored,
			Summary:         nearPoint,
			Complexity:      radiusCost,
			RedisDifference: servedAsRead("no STORE"),
			Arity:           AtLeast(6), Keys: keysOfRadius(6), Flags: DenyOOM, ACLCategories: acl.Geo,
			Read: geoRadiusRO, Write: geoRadius, WriteSize: DataDependent(), WritesIf: radiusStores(6)},
		{Name: "GEORADIUS_RO", SinceVersion: "3.2.10", DocGroup: "geo",
			Syntax:     "key longitude latitude " + radius,
			Summary:    "Find the members around a point.",
			Complexity: radiusCost,
			Arity:      AtLeast(6), Keys: KeyAt(1), ACLCategories: acl.Geo,
			Read: geoRadiusRO},
		{Name: "GEORADIUSBYMEMBER", SinceVersion: "3.2.0", DocGroup: "geo",
			Syntax:          "key member " + radius + stored,
			Summary:         nearMember,
			Complexity:      radiusCost,
			RedisDifference: servedAsRead("no STORE"),
			Arity:           AtLeast(5), Keys: keysOfRadius(5), Flags: DenyOOM, ACLCategories: acl.Geo,
			Read: geoRadiusByMemberRO, Write: geoRadiusByMember, WriteSize: DataDependent(), WritesIf: radiusStores(5)},
		{Name: "GEORADIUSBYMEMBER_RO", SinceVersion: "3.2.10", DocGroup: "geo",
			Syntax:     "key member " + radius,
			Summary:    "Find the members around another member.",
			Complexity: radiusCost,
			Arity:      AtLeast(5), Keys: KeyAt(1), ACLCategories: acl.Geo,
			Read: geoRadiusByMemberRO},
	}
}

// keysOfRadius finds the keys of a command whose options start at argument at: the source key, the
// key after each STORE, and the key after each STOREDIST. Redis uses the same order, because it
// searches for one keyword at a time, and it stores into the last key.
func keysOfRadius(at int) KeyPositions {
	find := func(args [][]byte) []int {
		keys := []int{1}
		for _, word := range []string{"STORE", "STOREDIST"} {
			for i := at; i+1 < len(args); i++ {
				if equalFold(args[i], word) {
					keys = append(keys, i+1)
				}
			}
		}
		return keys
	}
	stored := KeySpec{BeginKeyword: "STORE", KeywordSearchFrom: at, AccessFlags: "OW update"}
	distances := stored
	distances.BeginKeyword = "STOREDIST"
	return KeyPositions{First: 1, Last: 1, Step: 1, FindPositions: find}.WithSpecs(KeySpec{BeginIndex: 1, AccessFlags: "RO access"},
		stored, distances)
}

// radiusStores reports whether the options, which begin at argument at, have a destination.
func radiusStores(at int) func(argv [][]byte) bool {
	return func(argv [][]byte) bool {
		for _, a := range argv[at:] {
			if equalFold(a, "STORE") || equalFold(a, "STOREDIST") {
				return true
			}
		}
		return false
	}
}

// searchedCells is how many cells a search computes and looks up: nine, to count their members and
// again to read them.
const searchedCells = 18

// matches returns the matching members, sorted and limited to the count.
func (q *geoQuery) matches() (s keyspace.GeoSearch, list []keyspace.GeoMatch) {
	if !q.keyExists {
		return s, nil
	}
	s = keyspace.GeoSearch{Area: q.area(), SortDirection: q.sortDirection, ResultsMax: q.resultsMax, StopAtCount: q.stopAtCount}
	if q.resultsMax > 0 && !q.stopAtCount && q.sortDirection == 0 {
		s.SortDirection = 1
	}
	list, found := s.Candidates(q.sortedSet)
	q.view.ChargeGeoEstimates(searchedCells)
	q.view.ChargeGeoDistances(found)
	q.view.UnlockedIfPinned(func() { list = s.Best(list) })
	if q.withPoint {
		q.view.ChargeGeoEstimates(2 * len(list)) // each coordinate has 17 decimals
	}
	return s, list
}

// reply returns the reply of a search. If owned is true, the reply has copies of the names.
func (q *geoQuery) reply(list listReply, p resp.Protocol, owned bool) resp.Value {
	s, matches := q.matches()
	for _, at := range matches {
		name := at.Name
		if owned {
			name = append([]byte{}, name...)
		}
		one := append(make([]resp.Value, 0, 4), resp.Bulk(name))
		if q.withDistance {
			one = append(one, distance(s.Area.DisplayDistance(at.At(), at.Distance)))
		}
		if q.withHash {
			one = append(one, resp.Int(truncated(at.Score)))
		}
		if q.withPoint {
			one = append(one, coordinates(at.At(), p))
		}
		if len(one) == 1 {
			list.add(one[0])
		} else {
			list.addArray(one...)
		}
	}
	return list.array()
}

// truncated converts f to an integer as C does on the machines that Redis runs on.
func truncated(f float64) int64 {
	if f >= -1<<63 && f < 1<<63 {
		return int64(f)
	}
	return math.MinInt64
}

func geoSearch(c *ReadCall) (resp.Value, error)   { return geoRead(c, byArea) }
func geoRadiusRO(c *ReadCall) (resp.Value, error) { return geoRead(c, byPoint) }

func geoRadiusByMemberRO(c *ReadCall) (resp.Value, error) { return geoRead(c, byMember) }

func geoRead(c *ReadCall, form geoCommandKind) (resp.Value, error) {
	q, err := c.geoQuery(c.View, 1, form, true)
	if err != nil || q.keyExists && c.View.DeferLongRead(keyspace.Nearby(q.sortedSet, q.area())) {
		return resp.None, err
	}
	var reply resp.Value
	c.View.Unlocked(func() { reply = q.reply(c.newListReply(0), c.Proto, false) })
	return reply, nil
}

func geoRadius(c *WriteCall) (resp.Value, error) { return geoWrite(c, 1, byPoint, "georadiusstore") }
func geoRadiusByMember(c *WriteCall) (resp.Value, error) {
	return geoWrite(c, 1, byMember, "georadiusstore")
}
func geoSearchStore(c *WriteCall) (resp.Value, error) {
	return geoWrite(c, 2, byAreaStore, "geosearchstore")
}

func geoWrite(c *WriteCall, key int, form geoCommandKind, event string) (resp.Value, error) {
	view := c.Tx.ReadView()
	q, err := c.geoQuery(&view, key, form, false)
	if err != nil {
		return resp.None, err
	}
	if q.storeKey == nil {
		return q.reply(listReply{}, c.Proto, true), nil
	}
	if q.keyExists {
		view.ChargeWalk(keyspace.Nearby(q.sortedSet, q.area()))
	}
	s, matches := q.matches()
	list := make([]keyspace.ScoredMember, 0, len(matches))
	for _, at := range matches {
		if q.storeDistances {
			at.Score = q.unit.Of(s.Measure(&at))
		}
		list = append(list, at.ScoredMember)
	}
	return resp.Int(int64(c.Tx.StoreZSet(q.storeKey, list, event))), nil
}
