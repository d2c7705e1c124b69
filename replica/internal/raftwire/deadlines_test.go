package raftwire

import (
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/internal/buffers"
)

// TestSilence runs on simulated time. The bytes in the table are written at the given moments, and
// then nothing more.
func TestSilence(t *testing.T) {
	type part struct {
		at    time.Duration
		bytes []byte
	}
	frame := frameOf(methodMessages, make([]byte, 2<<20))
	small := frameOf(methodMessages, []byte("payload"))
	for _, c := range []struct {
		name     string
		parts    []part
		frames   int
		want     error
		from, to time.Duration // when the connection is given up
	}{
		{"a stranger who says nothing", nil, 0, errIdle, frameMax, frameMax + 2*deadlineCheckInterval},
		{"who does not go on", []part{{0, small[:5]}}, 0, errSlow, frameMax, frameMax + 2*deadlineCheckInterval},
		{"who does not finish", []part{{0, frame[:len(frame)-1]}}, 0, errSlow, frameMax, frameMax + 2*deadlineCheckInterval},
		{"a slow link", []part{{0, frame[:1<<16]}, {5 * time.Second, frame[1<<16 : 2<<16]}, {11 * time.Second, frame[2<<16 : 3<<16]},
			{15 * time.Second, frame[3<<16:]}}, 1, errIdle, idleMax, idleMax + time.Minute},
		{"a slow one", []part{{0, frame[:1000]}, {4 * time.Second, frame[1000:]}}, 1, errIdle, idleMax, idleMax + 4*time.Second +
			2*deadlineCheckInterval},
		{"one who rests", []part{{0, small}, {2 * time.Minute, small}, {4 * time.Minute, small[:20]}}, 2, errSlow, 4*time.Minute +
			frameMax, 4*time.Minute + frameMax + 2*deadlineCheckInterval},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				here, there := net.Pipe()
				start := time.Now()
				go func() {
					for _, p := range c.parts {
						time.Sleep(p.at - time.Since(start)) // on simulated time
						_, _ = there.Write(p.bytes)
					}
				}()
				f, err := newFrameReader(here, false, new(buffers.Pool))
				if err != nil {
					t.Fatal(err)
				}
				n := 0
				for ; err == nil; n++ {
					_, _, err = f.read()
				}
				if took := time.Since(start); n-1 != c.frames || err != c.want || took < c.from || took > c.to {
					t.Errorf("%d frames, then after %v: %v, want %d, %v to %v: %v", n-1, took, err, c.frames, c.from, c.to, c.want)
				}
				_, _ = here.Close(), there.Close()
				synctest.Wait()
			})
		})
	}
}

// TestSlowReceiver: a receiver that does not read holds up the sender for a bounded time, and one
// that reads slowly for as long as it takes.
func TestSlowReceiver(t *testing.T) {
	for _, c := range []struct {
		name  string
		every time.Duration // between two reads
		want  error
	}{
		{"reads no more", time.Hour, os.ErrDeadlineExceeded},
		{"reads slowly", 3 * time.Second, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				here, there := net.Pipe()
				go func() {
					for b := make([]byte, writePiece); ; {
						if _, err := there.Read(b); err != nil {
							return
						}
						time.Sleep(c.every)
					}
				}()
				start := time.Now()
				err := writeTo(here, make([]byte, 5*writePiece))
				if took := time.Since(start); !errors.Is(err, c.want) || err != nil && took != writeCheckInterval+writeMax {
					t.Errorf("writeTo = %v after %v, want %v", err, took, c.want)
				}
				_ = here.Close()
				_ = there.Close()
				time.Sleep(2 * time.Hour)
			})
		})
	}
}
