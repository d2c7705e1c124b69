package uring

import (
	"bytes"
	"errors"
	"testing"

	"golang.org/x/sys/unix"
)

func open(t testing.TB, capacity int) *Ring {
	t.Helper()
	r, err := New(capacity)
	if errors.Is(err, ErrUnsupported) {
		t.Skipf("the kernel, or what confines this process, has no io_uring: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

// pair returns both ends of a connection, non-blocking.
func pair(t testing.TB) (a, b int) {
	t.Helper()
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(ends[0]); unix.Close(ends[1]) })
	return ends[0], ends[1]
}

// TestThereAndBack runs every number of operations up to the ring's capacity, more often than the
// ring has entries.
func TestThereAndBack(t *testing.T) {
	const capacity = 8
	r := open(t, capacity)
	var from, to [capacity]int
	for i := range from {
		from[i], to[i] = pair(t)
	}
	for round := range 10 * capacity {
		n := 1 + round%capacity
		for i := range n {
			r.Send(from[i], bytes.Repeat([]byte{byte(round + i)}, 1+round+i))
		}
		for i, sent := range r.Do() {
			if sent != int32(1+round+i) {
				t.Fatalf("round %d: %d sent to %d", round, sent, i)
			}
		}
		got := make([][]byte, n)
		for i := range n {
			got[i] = make([]byte, 200)
			r.Receive(to[i], got[i])
		}
		results := r.Do()
		if len(results) != n {
			t.Fatalf("round %d: %d results of %d", round, len(results), n)
		}
		for i, received := range results {
			if want := bytes.Repeat([]byte{byte(round + i)}, 1+round+i); !bytes.Equal(got[i][:max(received, 0)], want) {
				t.Fatalf("round %d: %d received of %d, want %d", round, received, i, len(want))
			}
		}
	}
	if got := r.Do(); len(got) != 0 {
		t.Errorf("%d results of nothing", len(got))
	}
}

// TestWhatWouldBlock: an operation that would block ends at once, as one with an error does, and
// others are carried out.
func TestWhatWouldBlock(t *testing.T) {
	r := open(t, 8)
	empty, _ := pair(t)
	full, _ := pair(t)
	for err := error(nil); err == nil; {
		_, err = unix.Write(full, make([]byte, 4096))
	}
	ended, other := pair(t)
	unix.Shutdown(other, unix.SHUT_WR)
	gone, end := pair(t)
	unix.Shutdown(end, unix.SHUT_RD)
	from, to := pair(t)
	buf := make([]byte, 10)
	r.Receive(empty, buf)
	r.Send(full, buf)
	r.Receive(ended, buf)
	r.Send(gone, buf)
	r.Receive(1<<20, buf)
	r.Send(from, buf)
	r.Receive(to, buf)
	want := []int32{-int32(unix.EAGAIN), -int32(unix.EAGAIN), 0, -int32(unix.EPIPE), -int32(unix.EBADF), 10, 10}
	for i, got := range r.Do() {
		if got != want[i] {
			t.Errorf("operation %d: %d, want %d", i, got, want[i])
		}
	}
}

// TestPartly: a send takes as much as fits, as send(2) does.
func TestPartly(t *testing.T) {
	r := open(t, 2)
	a, b := pair(t)
	large := bytes.Repeat([]byte("0123456789"), 1<<20)
	r.Send(a, large)
	sent := int(r.Do()[0])
	if sent <= 0 || sent >= len(large) {
		t.Fatalf("%d of %d bytes sent", sent, len(large))
	}
	got := make([]byte, len(large))
	r.Receive(b, got)
	if n := int(r.Do()[0]); n <= 0 || !bytes.Equal(got[:n], large[:n]) {
		t.Errorf("%d bytes received, or others", n)
	}
}

// BenchmarkSend is 50 small messages, by the ring and one by one.
func BenchmarkSend(b *testing.B) {
	const many = 50
	for _, name := range []string{"ring", "calls"} {
		b.Run(name, func(b *testing.B) {
			r := open(b, 64)
			from, to := pair(b)
			message, got := make([]byte, 64), make([]byte, many*64)
			for range b.N {
				for range many {
					if name == "ring" {
						r.Send(from, message)
					} else if _, err := unix.Write(from, message); err != nil {
						b.Fatal(err)
					}
				}
				r.Do()
				if n, err := unix.Read(to, got); n != len(got) || err != nil {
					b.Fatal(n, err)
				}
			}
		})
	}
}

func TestUnusableRingsAreUnsupported(t *testing.T) {
	for _, capacity := range []int{0, 3} { // the kernel refuses the first, and rounds the second up
		if _, err := New(capacity); !errors.Is(err, ErrUnsupported) {
			t.Errorf("New(%d): %v", capacity, err)
		}
	}
	for _, p := range []setupParams{{}, {completeEntries: 1}} { // the first or the second mapping is empty
		fd, err := unix.MemfdCreate("ring", 0)
		if err != nil {
			t.Fatal(err)
		}
		r := &Ring{fd: fd}
		if err := r.mapMemory(&p); !errors.Is(err, ErrUnsupported) {
			t.Errorf("mapping %d completions: %v", p.completeEntries, err)
		}
		r.Close()
	}
}
