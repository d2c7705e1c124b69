package sentinel

import (
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/keyspace"
)

// TestAnswers: Sentinels that name a member which does not lead are told of the leader, each in the
// name of another one.
func TestAnswers(t *testing.T) {
	member := func(a string) bool { return a == "10.0.0.1:1" || a == "10.0.0.2:2" }
	const s1, s2 = "9.9.9.1,26379,aaaa,3,m,10.0.0.2,2,1", "9.9.9.2,26379,bbbb,3,m,10.0.0.1,1,5"
	for _, c := range []struct {
		name string
		said []string
		age  time.Duration
		want []string
	}{
		{"nobody", nil, 0, nil},
		{"the leader is named", []string{s2}, 0, nil},
		{"an address that is no member's", []string{"9.9.9.1,26379,aaaa,3,m,10.0.0.7,2,1"}, 0, nil},
		{"one Sentinel", []string{s1}, 0, []string{"9.9.9.1,26379,0000,4,m,10.0.0.1,1,4"}},
		{"two, of which one has to learn", []string{s1, s2}, 0, []string{
			"9.9.9.1,26379,aaaa,6,m,10.0.0.1,1,6", "9.9.9.2,26379,bbbb,6,m,10.0.0.1,1,6",
		}},
		{"just in time", []string{s1}, helloAgeMax, []string{"9.9.9.1,26379,0000,4,m,10.0.0.1,1,4"}},
		{"too long ago", []string{s1}, helloAgeMax + 1, nil},
		{"no such message", []string{"a,b", "9.9.9.1,26379,aaaa,x,m,10.0.0.2,2,1"}, 0, nil},
	} {
		var s Sentinels
		for _, text := range c.said {
			s.Observe([]keyspace.PubSubMessage{{Channel: []byte("other"), Payload: []byte(s1)},
				{Channel: []byte(channel), Payload: []byte(text)}}, int64(time.Hour-c.age))
		}
		got := map[string]bool{}
		for _, m := range s.Corrections("10.0.0.1:1", member, int64(time.Hour)) {
			got[string(m.Payload)] = true
		}
		for _, want := range c.want {
			if !got[want] {
				t.Errorf("%s: said %v, want %s", c.name, got, want)
			}
		}
		if len(got) != len(c.want) {
			t.Errorf("%s: said %v, want %v", c.name, got, c.want)
		}
	}
}
