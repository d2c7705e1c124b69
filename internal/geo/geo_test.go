package geo

import (
	"math"
	"math/rand/v2"
	"testing"
)

// TestSicily: the example of Redis' documentation.
func TestSicily(t *testing.T) {
	palermo, catania := Point{13.361389, 38.115556}, Point{15.087269, 37.502669}
	if got := palermo.Score(); got != 3479099956230698 {
		t.Errorf("Palermo's score is %d", got)
	}
	if got := catania.Score(); got != 3479447370796909 {
		t.Errorf("Catania's score is %d", got)
	}
	a, b := At(3479099956230698), At(3479447370796909)
	if got := string(AppendCoordinate(nil, a.Longitude)) + " " +
		string(AppendCoordinate(nil, a.Latitude)); got != "13.36138933897018433 38.11555639549629859" {
		t.Errorf("Palermo is at %s", got)
	}
	if got := a.Geohash() + " " + b.Geohash(); got != "sqc8b49rny0 sqdtr74hyu0" {
		t.Errorf("the geohashes are %s", got)
	}
	if got := string(AppendDistance(nil, Distance(a, b))); got != "166274.1516" {
		t.Errorf("they are %s m apart", got)
	}
	if got := string(AppendDistance([]byte("d "), Miles.Of(Distance(a, b)))); got != "d 103.3182" {
		t.Errorf("they are %s mi apart", got)
	}
	area := Circle(Point{15, 37}, 200, Kilometers)
	if d, ok := area.Contains(a); !ok || string(AppendDistance(nil, area.DisplayDistance(a, d))) != "190.4424" {
		t.Errorf("Palermo is %g m from the middle, %t", d, ok)
	}
	area = Circle(Point{15, 37}, 190.4423, Kilometers)
	if _, ok := area.Contains(a); ok {
		t.Error("Palermo is in too small a circle")
	}
}

func TestFormat(t *testing.T) {
	for _, c := range []struct {
		x                    float64
		distance, coordinate string
	}{
		{0, "0.0000", "0"},
		{math.Copysign(0, -1), "0.0000", "0"},
		{0.00005, "0.0000", "0.00005"},
		{0.00015, "0.0001", "0.00015"},
		{0.775, "0.7750", "0.77500000000000002"},
		{-1.5, "-1.5000", "-1.5"},
		{100, "100.0000", "100"},
		{1e-18, "0.0000", "0"},
		{-1e-18, "0.0000", "0"},
	} {
		if got := string(AppendDistance(nil, c.x)); got != c.distance {
			t.Errorf("AppendDistance(%g) = %s, want %s", c.x, got, c.distance)
		}
		if got := string(AppendCoordinate(nil, c.x)); got != c.coordinate {
			t.Errorf("AppendCoordinate(%g) = %s, want %s", c.x, got, c.coordinate)
		}
	}
	if _, ok := ParseUnit([]byte("yd")); ok {
		t.Error("yards are a unit")
	}
}

// TestAreaIsCovered: a point of an area that is not too large and far from the edge of the map is
// in one of its ranges, and the ranges do not overlap.
func TestAreaIsCovered(t *testing.T) {
	chance := rand.New(rand.NewPCG(5, 6))
	for range 2000 {
		center := Point{(chance.Float64() - 0.5) * 300, (chance.Float64() - 0.5) * 120}
		area := Circle(center, math.Exp(chance.Float64()*13), Meters)
		lo, hi := area.bounds()
		p := Point{lo.Longitude + chance.Float64()*(hi.Longitude-lo.Longitude), lo.Latitude + chance.Float64()*(hi.Latitude-lo.Latitude)}
		_, in := area.Contains(p)
		found, score := 0, float64(p.Score())
		for _, r := range area.Ranges() {
			if score >= r.Min && score < r.Max {
				found++
			}
		}
		if found > 1 || in && found == 0 {
			t.Errorf("%v is in %d ranges of %+v", p, found, area)
		}
	}
}

// TestEstimates: an estimate is far within its bound, and decides and shows what the exact distance
// would.
func TestEstimates(t *testing.T) {
	chance, worst := rand.New(rand.NewPCG(7, 8)), 0.0
	for i := range 100_000 {
		center := Point{(chance.Float64() - 0.5) * 2 * LongitudeMax, (chance.Float64() - 0.5) * 2 * LatitudeMax}
		from := center
		if i%4 == 0 { // on the other side of the earth
			from = Point{center.Longitude - math.Copysign(180, center.Longitude), -center.Latitude}
		}
		off := func() float64 { return chance.NormFloat64() * math.Exp(5-chance.Float64()*20) }
		p := At(float64(Point{math.Remainder(from.Longitude+off(), 360), clamp(from.Latitude+off(), LatitudeMax)}.Score()))
		want := Distance(center, p)
		for _, radius := range []float64{math.Nextafter(want, 0), want, 2 * want} {
			area := Circle(center, radius, Meters)
			e, in := area.Contains(p)
			if in != (want <= radius) {
				t.Fatalf("%v, at %v, is in %+v: %v", p, want, area, in)
			}
			if !in {
				continue
			}
			if got := area.DisplayDistance(p, e); rounded(got) != rounded(want) {
				t.Fatalf("%v in %+v is shown at %v, want %v", p, area, got, want)
			}
			worst = max(worst, math.Abs(float64(e)-want)/want)
		}
	}
	if !(worst > 0 && worst < estimateError/100) {
		t.Errorf("the largest error of an estimate is %g", worst)
	}
}
