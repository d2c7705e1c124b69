package command

import (
	"fmt"
	"math"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/internal/geo"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

const errUnit Error = "ERR unsupported unit provided. please use M, KM, FT, MI"

// Geos are the commands on sorted sets whose scores are points on the earth.
func Geos() []Spec {
	const perMember = "O(M log N) for M given members, of N in the key."
	return append([]Spec{
		{Name: "GEOADD", SinceVersion: "3.2.0", DocGroup: "geo",
			Syntax:     "key [NX | XX] [CH] longitude latitude member [longitude latitude member ...]",
			Summary:    "Store named positions in a sorted set, with their geohashes as scores.",
			Complexity: "O(M log N) for M given members, of N in the key.",
			Arity:      AtLeast(5), Keys: KeyAt(1).As("RW update"), Flags: DenyOOM, ACLCategories: acl.Geo,
			Write: geoAdd, WriteSize: PerElement(3), PushedElements: pushesMembers(3), IsIdempotent: withAnyArgs},
		{Name: "GEODIST", SinceVersion: "3.2.0", DocGroup: "geo",
			Syntax:     "key member1 member2 [M | KM | FT | MI]",
			Summary:    "Measure how far apart two members are.",
			Complexity: "O(log N) for N members.",
			Arity:      AtLeast(4), Keys: KeyAt(1), ACLCategories: acl.Geo,
			Read: geoDist},
		{Name: "GEOHASH", SinceVersion: "3.2.0", DocGroup: "geo",
			Syntax:     "key member [member ...]",
			Summary:    "Read the positions of members as geohashes of 11 characters.",
			Complexity: perMember,
			Arity:      AtLeast(2), Keys: KeyAt(1), ACLCategories: acl.Geo,
			Read: geoHash},
		{Name: "GEOPOS", SinceVersion: "3.2.0", DocGroup: "geo",
			Syntax:     "key member [member ...]",
			Summary:    "Read the coordinates of members.",
			Complexity: "O(M log N) for M given members, of N in the key.",
			Arity:      AtLeast(2), Keys: KeyAt(1), ACLCategories: acl.Geo,
			Read: geoPos},
	}, geoSearches()...)
}

// point parses the longitude and latitude at arguments i and i+1.
func (a args) point(i int) (p geo.Point, err error) {
	if p.Longitude, err = a.Float(i); err != nil {
		return p, err
	}
	if p.Latitude, err = a.Float(i + 1); err != nil {
		return p, err
	}
	if !p.Valid() {
		return p, Error(fmt.Sprintf("ERR invalid longitude,latitude pair %s,%s", sixDecimals(p.Longitude), sixDecimals(p.Latitude)))
	}
	return p, nil
}

// sixDecimals formats f as C's %f does.
func sixDecimals(f float64) string {
	switch {
	case math.IsInf(f, 1):
		return "inf"
	case math.IsInf(f, -1):
		return "-inf"
	}
	return fmt.Sprintf("%f", f)
}

func (a args) unit(i int) (geo.LengthUnit, error) {
	u, ok := geo.ParseUnit(a[i])
	if !ok {
		return 0, errUnit
	}
	return u, nil
}

func geoAdd(c *WriteCall) (resp.Value, error) {
	var o keyspace.ZAddOptions
	changed := false
	rest := 2
options:
	for ; ; rest++ {
		switch {
		case c.Is(rest, "NX"):
			o.OnlyNew = true
		case c.Is(rest, "XX"):
			o.OnlyExisting = true
		case c.Is(rest, "CH"):
			changed = true
		default:
			break options
		}
	}
	if n := c.Len() - rest; n == 0 || n%3 != 0 || o.OnlyNew && o.OnlyExisting {
		return resp.None, errSyntax
	}
	members := make([]keyspace.ScoredMember, 0, (c.Len()-rest)/3)
	for i := rest; i < c.Len(); i += 3 {
		p, err := c.point(i)
		if err != nil {
			return resp.None, err
		}
		members = append(members, keyspace.ScoredMember{Name: c.At(i + 2), Score: float64(p.Score())})
	}
	return addMembers(c, members, o, changed)
}

// memberPosition returns the position of a member.
func memberPosition(z mvcc.Collection, name []byte) (geo.Point, bool) {
	e, ok := z.Lookup(name)
	if !ok {
		return geo.Point{}, false
	}
	return geo.At(mvcc.Score(e.Value)), true
}

func geoDist(c *ReadCall) (resp.Value, error) {
	unit := geo.Meters
	if c.Len() == 5 {
		var err error
		if unit, err = c.unit(4); err != nil {
			return resp.None, err
		}
	} else if c.Len() > 5 {
		return resp.None, errSyntax
	}
	z, ok, err := c.View.Elements(c.At(1), mvcc.ZSet)
	if !ok {
		return resp.Null(), err
	}
	from, ok := memberPosition(z, c.At(2))
	to, also := memberPosition(z, c.At(3))
	if !ok || !also {
		return resp.Null(), nil
	}
	return distance(unit.Of(geo.Distance(from, to))), nil
}

func distance(d float64) resp.Value { return resp.Bulk(geo.AppendDistance(nil, d)) }

func geoHash(c *ReadCall) (resp.Value, error) {
	return positionsReply(c, resp.Null(), func(p geo.Point) resp.Value { return resp.BulkString(p.Geohash()) })
}

func geoPos(c *ReadCall) (resp.Value, error) {
	return positionsReply(c, resp.NullArray(), func(p geo.Point) resp.Value { return coordinates(p, c.Proto) })
}

// positionsReply replies with the position of each named member, converted by format, and with
// absent for a missing member.
func positionsReply(c *ReadCall, absent resp.Value, format func(geo.Point) resp.Value) (resp.Value, error) {
	z, ok, err := c.View.Elements(c.At(1), mvcc.ZSet)
	if err != nil {
		return resp.None, err
	}
	c.View.ChargeGeoEstimates(c.Len() - 2)
	return c.arrayOf(c.Len()-2, func(i int) resp.Value {
		if ok {
			if p, there := memberPosition(z, c.At(2+i)); there {
				return format(p)
			}
		}
		return absent
	}), nil
}

func coordinates(p geo.Point, proto resp.Protocol) resp.Value {
	return resp.Array(coordinate(p.Longitude, proto), coordinate(p.Latitude, proto))
}

// coordinate returns a double for RESP3, with more decimals than other doubles have.
func coordinate(x float64, p resp.Protocol) resp.Value {
	if p == resp.RESP3 {
		return resp.Raw(append(geo.AppendCoordinate([]byte{','}, x), "\r\n"...))
	}
	return resp.Bulk(geo.AppendCoordinate(nil, x))
}
