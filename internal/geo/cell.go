package geo

// mapExtent is a map of the earth. Its fields are its extent on both sides of 0.
type mapExtent struct{ longitudeMax, latitudeMax float64 }

// world returns the map of scores.
func world() mapExtent { return mapExtent{LongitudeMax, LatitudeMax} }

// geohashCell is one of the 4^steps cells of a map. Each step halves both axes and adds two bits,
// that of the longitude first. With two steps, and the southwest at the bottom left, the cells are
//
//	0101 0111 1101 1111
//	0100 0110 1100 1110
//	0001 0011 1001 1011
//	0000 0010 1000 1010
//
// The zero value is not a valid cell.
type geohashCell struct {
	hashBits       uint64
	precisionSteps int
}

// The bits of latitudes and of longitudes.
const (
	northBits = 0x5555555555555555
	eastBits  = 0xaaaaaaaaaaaaaaaa
)

// cell returns the cell that contains a point.
func (m mapExtent) cell(p Point, precisionSteps int) geohashCell {
	size := float64(uint64(1) << precisionSteps)
	north := float64((p.Latitude+m.latitudeMax)/(2*m.latitudeMax)) * size
	east := float64((p.Longitude+m.longitudeMax)/(2*m.longitudeMax)) * size
	return geohashCell{hashBits: spread(uint32(north)) | spread(uint32(east))<<1, precisionSteps: precisionSteps}
}

// corners returns the southwest and northeast corners of a cell.
func (m mapExtent) corners(c geohashCell) (lo, hi Point) {
	size := float64(uint64(1) << c.precisionSteps)
	north, east := gather(c.hashBits), gather(c.hashBits>>1)
	at := func(n uint32, reach float64) float64 { return -reach + float64(float64(n)/size*(2*reach)) }
	return Point{at(east, m.longitudeMax), at(north, m.latitudeMax)}, Point{at(east+1, m.longitudeMax), at(north+1, m.latitudeMax)}
}

// neighbor returns an adjacent cell; east and north are -1, 0 or 1 each. It wraps around at the
// edges of the map.
func (c geohashCell) neighbor(east, north int) geohashCell {
	used := ^uint64(0) >> (64 - 2*c.precisionSteps)
	e, n := c.hashBits&eastBits, c.hashBits&northBits
	// The bits between those of one axis are filled with ones to carry, and with zeros to borrow.
	switch east {
	case 1:
		e = (e + northBits&used + 1) & eastBits & used
	case -1:
		e = ((e | northBits&used) - (northBits&used + 1)) & eastBits & used
	}
	switch north {
	case 1:
		n = (n + eastBits&used + 1) & northBits & used
	case -1:
		n = ((n | eastBits&used) - (eastBits&used + 1)) & northBits & used
	}
	c.hashBits = e | n
	return c
}

// scores returns the range of scores of the points in a cell.
func (c geohashCell) scores() ScoreRange {
	shift := 2 * (stepsMax - c.precisionSteps)
	return ScoreRange{Min: float64(c.hashBits << shift), Max: float64((c.hashBits + 1) << shift)}
}

// spread moves the bits of x to the even bit positions.
func spread(x uint32) uint64 {
	v := uint64(x)
	v = (v | v<<16) & 0x0000ffff0000ffff
	v = (v | v<<8) & 0x00ff00ff00ff00ff
	v = (v | v<<4) & 0x0f0f0f0f0f0f0f0f
	v = (v | v<<2) & 0x3333333333333333
	return (v | v<<1) & northBits
}

// gather extracts the bits at the even bit positions.
func gather(v uint64) uint32 {
	v &= northBits
	v = (v | v>>1) & 0x3333333333333333
	v = (v | v>>2) & 0x0f0f0f0f0f0f0f0f
	v = (v | v>>4) & 0x00ff00ff00ff00ff
	v = (v | v>>8) & 0x0000ffff0000ffff
	return uint32(v | v>>16)
}
