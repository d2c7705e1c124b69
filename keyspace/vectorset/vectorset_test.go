package vectorset

import (
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"
)

func randomVector(rng *rand.Rand, dim int) []float32 {
	vector := make([]float32, dim)
	for i := range vector {
		vector[i] = float32(rng.NormFloat64())
	}
	return vector
}

func TestFormatSurvivesPacking(t *testing.T) {
	for _, f := range []Format{{Float32, 1, 0, LinksMin}, {Binary, DimMax, DimMax, LinksMax}, {Int8, 300, 1536, 16}} {
		if got := Unpack(f.Pack()); got != f {
			t.Errorf("Unpack(Pack(%v)) = %v", f, got)
		}
	}
}

// The expected numbers are replies of Redis 8.6.
func TestQuantizeAsRedis(t *testing.T) {
	f := Format{Quantization: Int8, Dim: 3}
	m := f.Decode(f.Append(nil, f.Quantize([]float32{1, 2, 3})))
	if string(m.Components) != "*U\x7f" || m.Norm != 3.7416574954986572 || m.Range != 0.8017836809158325 {
		t.Errorf("Quantize(1 2 3) = %+v", m)
	}
	if got, want := f.Vector(m), []float32{0.992125928401947, 2.007874011993408, 3}; !slices.Equal(got, want) {
		t.Errorf("Vector = %v, want %v", got, want)
	}
}

func TestVectorsWithoutDirectionAreZero(t *testing.T) {
	for _, x := range []float64{0, 1e-44, 1e30, math.Inf(-1), math.NaN()} {
		f := Format{Quantization: Int8, Dim: 2}
		stored := f.Append(nil, f.Quantize([]float32{float32(x), 0}))
		if d := f.Target([]float32{1, 1}).Distance(stored); string(stored[4:]) != "\x00\x00\x00\x00\x00\x00" || d != 1 {
			t.Errorf("the vector (%v, 0) is stored as %x, at the distance %v", x, stored, d)
		}
	}
}

func TestDistanceIsCosineOfVectors(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for q, tolerance := range map[Quantization]float64{Float32: 1e-6, Int8: 0.02, Binary: 1e-6} {
		for _, dim := range []int{1, 3, 4, 17, 64, 65, 384} {
			f, a, b := Format{Quantization: q, Dim: dim}, randomVector(rng, dim), randomVector(rng, dim)
			var ab, aa, bb float64
			for i := range a {
				x, y := float64(a[i]), float64(b[i])
				if q == Binary {
					x, y = math.Copysign(1, x), math.Copysign(1, y)
				}
				ab, aa, bb = ab+x*y, aa+x*x, bb+y*y
			}
			got, want := f.Target(a).Distance(f.Append(nil, f.Quantize(b))), 1-ab/math.Sqrt(aa*bb)
			if math.Abs(float64(got)-want) > tolerance {
				t.Errorf("%v with %d dimensions: distance = %v, want %v", q, dim, got, want)
			}
		}
	}
}

func TestProjectMultipliesWithHadamardMatrix(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, f := range []Format{{Dim: 1, InputDim: 1}, {Dim: 3, InputDim: 7}, {Dim: 64, InputDim: 64}, {Dim: 9, InputDim: 3}} {
		vector := randomVector(rng, f.InputDim)
		for i, got := range f.Project(vector) {
			want := 0.0
			for j, x := range vector {
				want += float64(1-bits.OnesCount(uint(i&j))%2*2) * float64(x) / math.Sqrt(float64(f.InputDim))
			}
			if math.Abs(float64(got)-want) > 1e-6 {
				t.Errorf("%+v: component %d = %v, want %v", f, i, got, want)
			}
		}
	}
}
