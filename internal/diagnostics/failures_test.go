package diagnostics

import (
	"strings"
	"testing"
	"time"
)

// Each character is a second: x has failures, and ! the alarm.
func TestOnlyPersistentFailuresAreReported(t *testing.T) {
	for _, test := range []struct{ name, seconds, want string }{
		{"a failover",
			"xxxxxxxxxx......",
			"................"},
		{"a busy client",
			"xxxxxxxxxxxx......",
			"..........!!!!!..."},
		{"a client that waits for each timeout",
			"x.........x.........x.........x.........x.........x.................",
			"........................................!!!!!!!!!!!!!!!!!!!!!!!!!!.."},
		{"separate bursts",
			"xxxx...............xxxx...............xxxx",
			".........................................."},
	} {
		var f Failures
		got := []byte(strings.Repeat(".", len(test.seconds)))
		for i, second := range test.seconds {
			if second == 'x' {
				f.Count(TooManyClients)
			}
			if f.Sample(time.Duration(i)*time.Second) != "" {
				got[i] = '!'
			}
		}
		if string(got) != test.want {
			t.Errorf("%s:\nfailures %s\nalarm    %s\nwant     %s", test.name, test.seconds, got, test.want)
		}
	}
}

func TestMistakesOfClientsAreNoFailures(t *testing.T) {
	for reply, want := range map[string]string{
		"OOM command not allowed when used memory > 'maxmemory'.":             "11 requests got OOM",
		"EXECABORT Transaction discarded because of: OOM command not allowed": "11 requests got OOM",
		"CLUSTERDOWN Hash slot not served":                                    "11 requests got CLUSTERDOWN",

		"ERR syntax error": "", "WRONGTYPE Operation": "", "NOAUTH Authentication required.": "", "MOVED 1 a:1": "", "": "",
		"BUSYKEY Target key name already exists.": "", "BUSY the script's lock is taken": "", "READONLY You can't write": "",
	} {
		var f Failures
		var got string
		for now := time.Duration(0); now <= failureSpanMin; now += time.Second {
			f.CountReply([]byte(reply))
			got = f.Sample(now)
		}
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q is reported as %q, want %q", reply, got, want)
		}
	}
}
