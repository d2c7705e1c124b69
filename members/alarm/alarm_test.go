package alarm

import (
	"log/slog"
	"strings"
	"testing"
)

// TestBoard updates the alarms repeatedly, and checks the log.
func TestBoard(t *testing.T) {
	var said strings.Builder
	b := &RaisedAlarms{Log: slog.New(slog.NewTextHandler(&said, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}}))}
	lost := Alarm{Name: "LOST", NodeID: 3, MemberAddress: "c:1", Reason: "silence"}
	later := lost
	later.Reason = "a longer silence"
	stranger := Alarm{Name: "CERTIFICATE", MemberAddress: "10.0.0.9", Reason: "expired"}
	other := Alarm{Name: "CERTIFICATE", MemberAddress: "10.0.0.8", Reason: "expired"}
	const lostBegins, lostEnds = "level=WARN msg=\"Alarm LOST\" member=c:1 reason=silence\n",
		"level=INFO msg=\"The alarm LOST has ended\" member=c:1\n"
	for i, step := range []struct {
		now  []Alarm
		want string
	}{
		{nil, ""},
		{[]Alarm{lost}, lostBegins},
		{[]Alarm{later, lost}, ""},
		{[]Alarm{later, stranger, other}, "level=WARN msg=\"Alarm CERTIFICATE\" member=10.0.0.8 reason=expired\nlevel=WARN msg=\"Alarm " +
			"CERTIFICATE\" member=10.0.0.9 reason=expired\n"},
		{[]Alarm{stranger, other}, lostEnds},
		{[]Alarm{other, lost, stranger}, lostBegins},
	} {
		said.Reset()
		if b.Update(Sort(step.now)); said.String() != step.want {
			t.Errorf("step %d: the log says\n%swant\n%s", i, said.String(), step.want)
		}
	}
}
