package command

import (
	"fmt"

	"github.com/redoubt-db/redoubt/internal/geo"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// Errors of searches.
const (
	errGeoMember      Error = "ERR could not decode requested zset member"
	errGeoRadius      Error = "ERR need numeric radius"
	errGeoRadiusSign  Error = "ERR radius cannot be negative"
	errGeoWidth       Error = "ERR need numeric width"
	errGeoHeight      Error = "ERR need numeric height"
	errGeoBoxSign     Error = "ERR height or width cannot be negative"
	errGeoCount       Error = "ERR COUNT must be > 0"
	errGeoVertexCount Error = "ERR invalid number of vertices"
	errGeoFewVertices Error = "ERR GEOSEARCH BYPOLYGON must have at least 3 vertices"
	errGeoAny         Error = "ERR the ANY argument requires COUNT argument"
	errGeoStore       Error = "ERR STORE option in GEORADIUS is not compatible with WITHDIST, WITHHASH and WITHCOORD options"
	errGeoSearchStore Error = "ERR GEOSEARCHSTORE is not compatible with WITHDIST, WITHHASH and WITHCOORD options"
)

// geoCommandKind identifies the search command.
type geoCommandKind uint8

const (
	byPoint  geoCommandKind = iota + 1 // GEORADIUS
	byMember                           // GEORADIUSBYMEMBER
	byArea                             // GEOSEARCH
	byAreaStore
)

// geoQuery has the parsed arguments of a search.
type geoQuery struct {
	commandKind geoCommandKind
	readOnly    bool            // STORE is not allowed
	view        *keyspace.View  // the view that sortedSet belongs to
	sortedSet   mvcc.Collection // the sorted set to search; valid if keyExists is true
	keyExists   bool
	center      geo.Point
	unit        geo.LengthUnit
	isBox       bool
	radius      float64 // of a circle
	width       float64 // of a box
	height      float64
	fromMember  bool // these four record which options were given
	fromPoint   bool
	byRadius    bool
	byBox       bool
	polygon     *geo.SearchArea // of BYPOLYGON, which takes the place of those four

	withDistance, withHash, withPoint bool

	sortDirection  int   // 1 is ascending, -1 descending, 0 unsorted
	resultsMax     int64 // 0 is all
	stopAtCount    bool  // stop at resultsMax matches, instead of finding the nearest
	storeKey       []byte
	storeDistances bool // store distances as scores instead of positions
}

// geoQuery looks up the key at argument key, and then parses the other arguments. It uses the same
// order as Redis, which determines the error for a command with several mistakes.
func (a args) geoQuery(view *keyspace.View, key int, commandKind geoCommandKind, readOnly bool) (q geoQuery, err error) {
	q = geoQuery{commandKind: commandKind, readOnly: readOnly, view: view, unit: geo.Meters}
	if q.sortedSet, q.keyExists, err = view.Elements(a[key], mvcc.ZSet); err != nil {
		return q, err
	}
	options := key + 1
	switch commandKind {
	case byPoint:
		options = 6
		if q.center, err = a.point(2); err == nil {
			err = q.parseRadius(a, 4)
		}
	case byMember:
		options = 5
		if q.keyExists { // if the key is missing, only errors in the options are reported
			if err = q.parseMember(a, 2); err == nil {
				err = q.parseRadius(a, 3)
			}
		}
	case byAreaStore:
		q.storeKey = a[1]
	}
	for i := options; i < len(a) && err == nil; {
		var n int
		n, err = q.option(a, i)
		i += n
	}
	if err != nil {
		return q, err
	}
	return q, q.check(a)
}

// option reads the option at argument i, and returns how many arguments it takes.
func (q *geoQuery) option(a args, i int) (n int, err error) {
	searching := q.commandKind == byArea || q.commandKind == byAreaStore
	storing := !searching && !q.readOnly && i+1 < len(a)
	switch {
	case a.Is(i, "WITHDIST"):
		q.withDistance = true
	case a.Is(i, "WITHHASH"):
		q.withHash = true
	case a.Is(i, "WITHCOORD"):
		q.withPoint = true
	case a.Is(i, "ANY"):
		q.stopAtCount = true
	case a.Is(i, "ASC"):
		q.sortDirection = 1
	case a.Is(i, "DESC"):
		q.sortDirection = -1
	case a.Is(i, "COUNT") && i+1 < len(a):
		if q.resultsMax, err = a.Int(i + 1); err == nil && q.resultsMax <= 0 {
			err = errGeoCount
		}
		return 2, err
	case storing && (a.Is(i, "STORE") || a.Is(i, "STOREDIST")):
		q.storeKey, q.storeDistances = a[i+1], a.Is(i, "STOREDIST")
		return 2, nil
	case q.commandKind == byAreaStore && a.Is(i, "STOREDIST"):
		q.storeDistances = true
	case searching:
		return q.searchOption(a, i)
	default:
		return 0, errSyntax
	}
	return 1, nil
}

// searchOption parses the option of GEOSEARCH at argument i that gives the center or the shape.
func (q *geoQuery) searchOption(a args, i int) (n int, err error) {
	left := len(a) - i - 1
	hasOtherArea := q.fromMember || q.fromPoint || q.byRadius || q.byBox
	switch {
	case a.Is(i, "BYPOLYGON") && left >= 2 && !hasOtherArea && q.view.Since(keyspace.SemanticsOfPolygons):
		return q.parsePolygon(a, i)
	case q.polygon != nil:
	case a.Is(i, "FROMMEMBER") && left >= 1 && !q.fromPoint:
		q.fromMember = true
		if q.keyExists {
			err = q.parseMember(a, i+1)
		}
		return 2, err
	case a.Is(i, "FROMLONLAT") && left >= 2 && !q.fromMember:
		q.fromPoint = true
		q.center, err = a.point(i + 1)
		return 3, err
	case a.Is(i, "BYRADIUS") && left >= 2 && !q.byBox:
		q.byRadius = true
		return 3, q.parseRadius(a, i+1)
	case a.Is(i, "BYBOX") && left >= 3 && !q.byRadius:
		q.byBox = true
		return 4, q.parseBox(a, i+1)
	}
	return 0, errSyntax
}

func (q *geoQuery) parseMember(a args, i int) error {
	p, ok := memberPosition(q.sortedSet, a[i])
	if !ok {
		return errGeoMember
	}
	q.center = p
	return nil
}

func (q *geoQuery) parseRadius(a args, i int) (err error) {
	r, ok := parseFloat(a[i])
	switch {
	case !ok:
		return errGeoRadius
	case r < 0:
		return errGeoRadiusSign
	}
	q.radius = r
	q.unit, err = a.unit(i + 1)
	return err
}

func (q *geoQuery) parseBox(a args, i int) (err error) {
	w, ok := parseFloat(a[i])
	if !ok {
		return errGeoWidth
	}
	h, ok := parseFloat(a[i+1])
	switch {
	case !ok:
		return errGeoHeight
	case w < 0 || h < 0:
		return errGeoBoxSign
	}
	q.width = w
	q.height = h
	q.isBox = true
	q.unit, err = a.unit(i + 2)
	return err
}

// parsePolygon reads the option at argument i, and returns how many arguments it takes.
func (q *geoQuery) parsePolygon(a args, i int) (n int, err error) {
	count, err := a.Int(i + 1)
	switch {
	case err != nil:
		return 0, errGeoVertexCount
	case count < 3 || count > int64(len(a)-i-2)/2:
		return 0, errGeoFewVertices
	}
	vertices := make([]geo.Point, count)
	for j := range vertices {
		if vertices[j], err = a.point(i + 2 + 2*j); err != nil {
			return 0, err
		}
	}
	q.view.ChargeGeoEstimates(4 * len(vertices)) // two sines and two cosines
	q.polygon = new(geo.Polygon(vertices))
	return 2 + 2*len(vertices), nil
}

// check reports options that are missing or exclude each other.
func (q *geoQuery) check(a args) error {
	needsShape := (q.commandKind == byArea || q.commandKind == byAreaStore) && q.polygon == nil
	switch {
	case q.storeKey != nil && (q.withDistance || q.withHash || q.withPoint) && q.commandKind == byAreaStore:
		return errGeoSearchStore
	case q.storeKey != nil && (q.withDistance || q.withHash || q.withPoint):
		return errGeoStore
	case needsShape && !q.fromMember && !q.fromPoint:
		return Error(fmt.Sprintf("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for %s", a[0]))
	case needsShape && !q.byRadius && !q.byBox:
		return Error(fmt.Sprintf("ERR exactly one of BYRADIUS and BYBOX can be specified for %s", a[0]))
	case q.stopAtCount && q.resultsMax == 0:
		return errGeoAny
	}
	return nil
}

func (q *geoQuery) area() *geo.SearchArea {
	if q.polygon != nil {
		return q.polygon
	}
	area := geo.Circle(q.center, q.radius, q.unit)
	if q.isBox {
		area = geo.Box(q.center, q.width, q.height, q.unit)
	}
	return &area
}
