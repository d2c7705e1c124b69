package clients

import (
	"errors"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// panickingCommands returns session commands that panic, one for each context in which they run.
func panickingCommands() map[string]run {
	boom := func() resp.Value { panic("boom") }
	return map[string]run{
		"BREAK":      func(*Session, [][]byte) resp.Value { return boom() },
		"BREAKWAIT":  func(s *Session, _ [][]byte) resp.Value { s.suspend(); return boom() },
		"BREAKLATER": func(s *Session, _ [][]byte) resp.Value { return s.RunOnPool(boom) },
		"BREAKREAD": func(s *Session, _ [][]byte) resp.Value {
			s.Read(func(*keyspace.View) resp.Value { return boom() })
			return resp.None
		},
		"BREAKDISK": func(s *Session, _ [][]byte) resp.Value {
			return s.RunOnPool(func() resp.Value { panic(&keyspace.DiskError{Err: errors.New("the disk failed")}) })
		},
	}
}

// TestPanicInSessionCommand: a panic in a session command closes its connection, and no other.
func TestPanicInSessionCommand(t *testing.T) {
	var log talk.Log
	n := startNodeLogging(t, &log, "--io-threads", "1")
	neighbour := n.dial(t)
	neighbour.Send("PING")
	neighbour.Expect("+ PONG")
	done := make(chan struct{})
	n.clients.All()[0].loop.post(func() { // the only one that looks commands up
		for name, run := range panickingCommands() {
			spec := &command.Spec{Name: name, Arity: command.Exactly(1)}
			n.commands.ByName[name] = &commandEntry{Spec: spec, FullName: strings.ToLower(name), WindowBit: 1,
				SessionHandler: run, Stats: &diagnostics.CommandStats{}}
		}
		close(done)
	})
	<-done
	for _, c := range []struct {
		name, send string
		want       []string
		lives      bool
	}{
		{"at once", "BREAK", []string{"(error) ERR internal"}, false},
		{"behind a write", "SET|k|v BREAK", []string{"OK", "(error) ERR internal"}, false},
		{"while it waits", "BREAKWAIT", []string{"(error) ERR internal"}, false},
		{"later", "BREAKLATER", []string{"(error) ERR internal"}, false},
		{"in a read", "BREAKREAD", []string{"(error) ERR internal"}, false},
		{"in a transaction", "MULTI SET|k|2 BREAK EXEC", []string{"OK", "QUEUED", "QUEUED", "[OK (error) ERR internal]"}, false},
		{"later in a transaction", "MULTI BREAKLATER EXEC", []string{"OK", "QUEUED", "[(error) ERR internal]"}, false},
		{"the disk's fault", "BREAKDISK", []string{"(error) ERR internal"}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := n.dial(t)
			for _, line := range strings.Fields(c.send) {
				w.Append(strings.Split(line, "|")...)
			}
			w.Send("PING")
			for _, want := range c.want {
				r, err := w.Read()
				if err != nil {
					t.Fatal(err)
				}
				if got := r.String(); got != want {
					t.Errorf("reply %s, want %s", got, want)
				}
			}
			_, err := w.Read() // PING's reply, if that was on its way
			if err == nil && !c.lives {
				_, err = w.Read()
			}
			if c.lives != (err == nil) {
				t.Errorf("behind its replies: %v", err)
			}
		})
	}
	neighbour.Send("GET", "k")
	neighbour.Expect("$ 2")
	if !strings.Contains(log.String(), "clients.panickingCommands.func") || !strings.Contains(log.String(), "command=breaklater") {
		t.Errorf("the log does not say where:\n%s", log.String())
	}
}
