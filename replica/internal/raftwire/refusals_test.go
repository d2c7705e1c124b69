package raftwire

import (
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"
)

func TestRefusals(t *testing.T) {
	var r tlsRefusalLog
	bad, worse := errors.New("bad certificate"), errors.New("no certificate")
	now := time.Unix(0, 0)
	for i, c := range []struct {
		from  string
		err   error
		after time.Duration
		want  bool
	}{
		{"10.0.0.1:1", bad, 0, true},
		{"10.0.0.1:2", bad, time.Second, false}, // the next attempt
		{"10.0.0.1:3", worse, 0, true},
		{"10.0.0.2:1", bad, 0, true},
		{"10.0.0.1:4", bad, refusalLogInterval, true},
	} {
		now = now.Add(c.after)
		if got := r.isNew(c.from, c.err, now); got != c.want {
			t.Errorf("step %d: %v, want %v", i, got, c.want)
		}
	}
	for i := range 2 * refusalsMax {
		r.isNew(strconv.Itoa(i)+":1", bad, now)
	}
	if len(r.loggedAt) > refusalsMax {
		t.Errorf("%d hosts are remembered, want %d at most", len(r.loggedAt), refusalsMax)
	}
}

// TestRefusalsEnd: a host is listed once, until its certificate is accepted or it has not tried for
// long.
func TestRefusalsEnd(t *testing.T) {
	var r tlsRefusalLog
	now := time.Unix(0, 0)
	hosts := func() (list []string) {
		for _, one := range r.list(now) {
			list = append(list, one.Host+" "+one.Reason)
		}
		return list
	}
	for _, step := range []struct {
		what string
		do   func()
		want []string
	}{
		{"two hosts", func() { r.refuse("10.0.0.2:1", errors.New("no"), now); r.refuse("[::1]:1", errors.New("old"), now) }, []string{
			"10.0.0.2 no", "::1 old",
		}},
		{"another attempt", func() { now = now.Add(refusalTTL); r.refuse("10.0.0.2:2", errors.New("never"), now) }, []string{
			"10.0.0.2 never", "::1 old",
		}},
		{"silence", func() { now = now.Add(1) }, []string{"10.0.0.2 never"}},
		{"a good certificate", func() { r.accept("10.0.0.2:3") }, nil},
		{"too many", func() {
			for i := range refusalsMax + 1 {
				r.refuse(strconv.Itoa(i+100)+":1", errors.New("no"), now)
			}
			for i := range refusalsMax - 1 {
				r.accept(strconv.Itoa(i+100) + ":1")
			}
		}, []string{strconv.Itoa(refusalsMax+99) + " no"}},
	} {
		if step.do(); !slices.Equal(hosts(), step.want) {
			t.Errorf("%s: %q, want %q", step.what, hosts(), step.want)
		}
	}
}
