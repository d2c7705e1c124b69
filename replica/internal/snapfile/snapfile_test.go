package snapfile

import (
	"bytes"
	"io"
	"math/rand/v2"
	"os"
	"testing"
	"testing/iotest"
)

func encode(t testing.TB, stream []byte) []byte {
	var file bytes.Buffer
	w := NewWriter(&file)
	if _, err := io.CopyBuffer(w, iotest.HalfReader(bytes.NewReader(stream)), make([]byte, 3<<20)); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func decode(file []byte) ([]byte, error) {
	r, err := NewReader(iotest.HalfReader(bytes.NewReader(file)))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

func TestSizesAroundABlock(t *testing.T) {
	const first = blockBytes - len(prefix)
	random := make([]byte, 2*blockBytes+1)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random)
	sizes := []int{0, 1, first - trailerBytes - 1, first - 1, first, first + 1, first + trailerBytes, first + blockBytes, len(random)}
	for _, size := range sizes {
		file := encode(t, random[:size])
		if got, err := decode(file); err != nil || !bytes.Equal(got, random[:size]) {
			t.Errorf("a stream of %d bytes comes back as %d, %v", size, len(got), err)
		}
		for _, at := range []int{10, headerBytes + 3, len(file) - trailerBytes - 1, len(file) - trailerBytes, len(file) - 1} {
			file[at] ^= 1
			if _, err := decode(file); err != ErrDamaged {
				t.Errorf("%d bytes, with byte %d changed: %v", size, at, err)
			}
			file[at] ^= 1
		}
		for _, end := range []int{0, headerBytes, headerBytes + blockBytes + crcBytes, len(file) - trailerBytes, len(file) - 1} {
			if _, err := decode(file[:min(end, len(file)-1)]); err != ErrDamaged {
				t.Errorf("%d bytes, cut at %d: %v", size, end, err)
			}
		}
	}
}

// TestFileOfARelease reads a file that a test build of 0.4.0 has emptied. Only its header may
// differ from ours.
func TestFileOfARelease(t *testing.T) {
	file, err := os.ReadFile("testdata/emptied-by-0.4.0.gbsnap")
	if err != nil {
		t.Fatal(err)
	}
	if stream, err := decode(file); err != nil || len(stream) > 0 || len(file) != EmptyBytes {
		t.Errorf("a file of %d bytes has a stream of %d, %v", len(file), len(stream), err)
	}
	if ours := encode(t, nil); !bytes.Equal(ours[headerBytes:], file[headerBytes:]) {
		t.Errorf("an empty file ends with %x, want %x", ours[headerBytes:], file[headerBytes:])
	}
}

func FuzzReader(f *testing.F) {
	f.Add(encode(f, []byte("stream")))
	f.Fuzz(func(t *testing.T, file []byte) {
		if stream, err := decode(file); err == nil && !bytes.Equal(encode(t, stream)[headerBytes:], file[headerBytes:]) {
			t.Errorf("%x is accepted as %x", file, stream)
		}
	})
}
