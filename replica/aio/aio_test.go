//go:build linux

package aio

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// opened returns s, or skips the test if this system has none.
func opened[T interface{ Close() }](t *testing.T, s T, err error) T {
	t.Helper()
	if errors.Is(err, ErrUnsupported) {
		t.Skipf("the kernel, or what confines this process, has no asynchronous IO: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

func newSyncer(t *testing.T) *Syncer {
	t.Helper()
	s, err := New()
	return opened(t, s, err)
}

// syncFile syncs a file and returns the error.
func syncFile(t *testing.T, s *Syncer, file any) error {
	t.Helper()
	if err := s.Begin(file); err != nil {
		return err
	}
	ended, err := s.Ended(true)
	if !ended {
		t.Fatal("waited, and it has not ended")
	}
	return err
}

func newFile(t *testing.T) *os.File {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

// directFile returns a new file that is written with direct I/O.
func directFile(t *testing.T) *os.File {
	t.Helper()
	f := newFile(t)
	if err := Direct(f, true); err != nil {
		t.Skipf("this file system is always written through the cache: %v", err)
	}
	return f
}

type descriptor uintptr

func (d descriptor) Fd() uintptr { return uintptr(d) }

// TestSync syncs a file many times. Each sync ends once, without an error, and raises an event.
func TestSync(t *testing.T) {
	s := newSyncer(t)
	f := newFile(t)
	for range 50 {
		if ended, err := s.Ended(false); ended || err != nil {
			t.Fatalf("before the beginning: ended %v, %v", ended, err)
		}
		if _, err := f.WriteString("some more"); err != nil {
			t.Fatal(err)
		}
		if err := s.Begin(f); err != nil {
			t.Fatal(err)
		}
		if ended, err := s.Ended(true); !ended || err != nil {
			t.Fatalf("ended %v, %v", ended, err)
		}
		awaitEvent(t, s)
	}
}

// awaitEvent waits for an event.
func awaitEvent(t *testing.T, s *Syncer) {
	t.Helper()
	if _, err := unix.Poll([]unix.PollFd{{Fd: int32(s.Event()), Events: unix.POLLIN}}, 10_000); err != nil {
		t.Fatal(err)
	}
	var count [8]byte
	if n, err := unix.Read(s.Event(), count[:]); err != nil || n != len(count) {
		t.Fatalf("the event: %d, %v", n, err)
	}
}

// TestWrite writes blocks with direct I/O, one after the other. Each can be read when its write has
// completed.
func TestWrite(t *testing.T) {
	s := newSyncer(t)
	f := directFile(t)
	want := make([]byte, 0, 100*Block)
	for i := range 30 {
		b := Aligned((1 + i%6) * Block)
		for j := range b {
			b[j] = byte(i + j/100)
		}
		if err := s.BeginWrite(f, b, int64(len(want))); err != nil {
			t.Fatal(err)
		}
		if ended, err := s.Ended(true); !ended || err != nil {
			t.Fatalf("block %d: ended %v, %v", i, ended, err)
		}
		want = append(want, b...)
		if got, err := os.ReadFile(f.Name()); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("block %d: %d bytes, other than the %d written, %v", i, len(got), len(want), err)
		}
	}
	if err := s.BeginWrite(f, want[:10], 0); err == nil {
		if _, err := s.Ended(true); err == nil {
			t.Error("ten bytes were written past the cache")
		}
	}
	if err := Direct(f, false); err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte("ten bytes!"), 3); err != nil {
		t.Errorf("through the cache again: %v", err)
	}
}

// TestDirectWhereKnown: files are written directly only on file systems that are known to sync such
// writes. Other files stay as they are.
func TestDirectWhereKnown(t *testing.T) {
	f, err := os.Open("/proc/self/status")
	if err != nil {
		t.Skipf("there is no /proc: %v", err)
	}
	defer f.Close()
	before, err := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := Direct(f, true); !errors.Is(err, ErrUnsupported) {
		t.Errorf("a file of /proc: %v", err)
	}
	if after, err := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0); err != nil || after != before {
		t.Errorf("its flags were %#x, are %#x, %v", before, after, err)
	}
}

// TestErrors: a sync that is impossible fails, at once or at its end, and the next sync works.
func TestErrors(t *testing.T) {
	s := newSyncer(t)
	if err := s.Begin("a name"); err == nil {
		t.Fatal("a name was synced")
	}
	if err := syncFile(t, s, descriptor(1<<20)); err == nil {
		t.Fatal("a file that is not open was synced")
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	if err := syncFile(t, s, w); err == nil {
		t.Fatal("a pipe was synced")
	}
	f := newFile(t)
	if err := syncFile(t, s, f); err != nil {
		t.Fatal(err)
	}
}

// Only a power loss would show that a write was not synced, so this looks at the request.
func TestWriteIncludesItsSync(t *testing.T) {
	s := newSyncer(t)
	if err := s.BeginWrite(newFile(t), Aligned(Block), 0); err != nil {
		t.Fatal(err)
	}
	// In both byte orders, aio_rw_flags is the upper half of the second word of struct iocb.
	if got := (*[2]uint64)(unsafe.Pointer(s.submitList[0]))[1] >> 32; got != unix.RWF_DSYNC {
		t.Errorf("the write has the flags %#x, want RWF_DSYNC", got)
	}
}
