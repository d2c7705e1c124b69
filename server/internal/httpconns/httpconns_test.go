package httpconns

import (
	"net"
	"net/http"
	"testing"
)

type fakeConn struct {
	net.Conn
	name   string
	closed *string
}

func (c *fakeConn) Close() error {
	*c.closed += c.name
	return nil
}

func TestIdleConnectionsGoFirst(t *testing.T) {
	l, closed, conns := NewLimit(3), "", map[string]*fakeConn{}
	for _, step := range []struct {
		name       string
		state      http.ConnState
		wantClosed string
	}{
		{"a", http.StateNew, ""}, {"a", http.StateActive, ""}, {"b", http.StateNew, ""}, {"c", http.StateNew, ""},
		{"b", http.StateActive, ""}, {"b", http.StateIdle, ""},
		{"d", http.StateNew, "c"}, {"c", http.StateClosed, "c"}, {"e", http.StateNew, "cb"}, {"b", http.StateActive, "cb"},
		{"d", http.StateActive, "cb"}, {"e", http.StateActive, "cb"}, {"f", http.StateNew, "cba"},
		{"d", http.StateClosed, "cba"}, {"g", http.StateNew, "cba"},
	} {
		if conns[step.name] == nil {
			conns[step.name] = &fakeConn{name: step.name, closed: &closed}
		}
		if l.OnState(conns[step.name], step.state); closed != step.wantClosed {
			t.Fatalf("after %s became %v, %q are closed, want %q", step.name, step.state, closed, step.wantClosed)
		}
	}
}
