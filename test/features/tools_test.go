package features

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const toolMax = time.Minute // for one run of a program

var server = flag.String("server", "", "another server for Redis' tools: redis, or a command line with {port} and {dir}")

// subject is the server that redis-cli and redis-benchmark run against.
type subject struct {
	*testing.T
	port int
	conn *wire.Conn
}

// startFor runs the server. It skips the test if the tool is not installed.
func startFor(t *testing.T, tool string) *subject {
	t.Helper()
	need.Program(t, tool)
	srv := process.MustServe(t, cmp.Or(*server, process.Command(*binary)))
	return &subject{t, srv.Port, wire.MustDial(t, srv.Addr)}
}

// do sends a command that must succeed.
func (s *subject) do(args ...string) wire.Reply {
	s.Helper()
	return s.conn.MustDo(s, args...)
}

// run runs a program to its end and returns what it printed. It must succeed.
func (s *subject) run(tool, input string, args ...string) string {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), toolMax)
	defer cancel()
	cmd := exec.CommandContext(ctx, tool, append([]string{"-p", strconv.Itoa(s.port)}, args...)...)
	if input != "" {
		cmd.Stdin = strings.NewReader(input)
	}
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Run(); err != nil {
		s.Fatalf("%s %q: %v\n%s", tool, args, err, &out)
	}
	return out.String()
}

// contains reports the texts that are missing in the output.
func (s *subject) contains(printed string, texts ...string) {
	s.Helper()
	for _, text := range texts {
		if !strings.Contains(printed, text) {
			s.Errorf("%q is not in what was printed:\n%s", text, printed)
		}
	}
}
