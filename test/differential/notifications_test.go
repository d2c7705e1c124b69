package differential

// Keyspace notifications: some epochs enable all of them, including keymiss, and both servers must
// send the same events in the same order.

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	eventClasses = "KEA"
	eventMark    = "__keyevent@99__:mark" // shows that all earlier events have arrived
)

// listen enables or disables a server's events.
func (s *endpoint) listen(wanted bool) error {
	if s.events != nil {
		s.events.Close()
		s.events = nil
	}
	classes := ""
	if wanted {
		classes = eventClasses
	}
	s.control.Deadline(time.Now().Add(replyMax))
	_, err := s.control.Do("CONFIG", "SET", "notify-keyspace-events", classes)
	if err != nil || !wanted {
		return err
	}
	if s.events, err = wire.Dial(s.srv.Addr, startMax); err != nil {
		return err
	}
	s.events.Deadline(time.Now().Add(replyMax))
	_, err = s.events.Do("PSUBSCRIBE", "__key*")
	return err
}

// takeEvents returns the events that a server has sent since the last call.
func (s *endpoint) takeEvents() ([]string, error) {
	s.control.Deadline(time.Now().Add(replyMax))
	if r, err := s.control.Do("PUBLISH", eventMark, "x"); err != nil || r.Int < 1 {
		return nil, s.lost(errors.Join(err, fmt.Errorf("PUBLISH said %s", r)))
	}
	return s.untilMark()
}

// untilMark returns the events up to the next mark.
func (s *endpoint) untilMark() ([]string, error) {
	s.events.Deadline(time.Now().Add(replyMax))
	var out []string
	for {
		r, err := s.events.Read()
		if err != nil {
			return out, s.lost(err)
		}
		if len(r.Elems) < 4 {
			continue
		}
		channel, message := r.Elems[2].Text, r.Elems[3].Text
		if channel == eventMark {
			return out, nil
		}
		// Each server decides for itself when it finds and removes an expired key.
		if strings.HasSuffix(channel, "__:expired") || message == "expired" {
			continue
		}
		out = append(out, channel+" "+quoted(message))
	}
}

// compareEvents compares the events of the steps up to at, unless compared is false.
func (p *pair) compareEvents(at int, compared bool) (*finding, error) {
	var received [2]string
	for i, s := range p.endpoints {
		events, err := s.takeEvents()
		if err != nil {
			return nil, err
		}
		if p.peer == valkey9 { // a deadline in the past is "expired" there
			events = slices.DeleteFunc(events, func(e string) bool {
				return strings.HasSuffix(e, " del") || strings.Contains(e, "__:del ")
			})
		}
		received[i] = strings.Join(events, "\n         ")
	}
	if !compared || received[0] == received[1] {
		return nil, nil
	}
	want, got := trimCommon(received[0], received[1])
	return &finding{at: at, what: "notifications differ", want: want, got: got}, nil
}

// trimCommon leaves out most of what two texts have in common.
func trimCommon(a, b string) (string, string) {
	la, lb := strings.Split(a, "\n"), strings.Split(b, "\n")
	same := 0
	for same < len(la) && same < len(lb) && la[same] == lb[same] {
		same++
	}
	from := max(0, same-2)
	part := func(l []string) string { return strings.Join(l[from:min(len(l), same+8)], "\n") }
	return part(la), part(lb)
}
