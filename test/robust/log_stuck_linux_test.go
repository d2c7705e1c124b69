package robust

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// fullPipe is a pipe that takes no byte until somebody reads it.
func fullPipe(t *testing.T) (read, write *os.File) {
	t.Helper()
	var ends [2]int
	if err := unix.Pipe2(ends[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		t.Fatal(err)
	}
	for err := error(nil); !errors.Is(err, unix.EAGAIN); {
		_, err = unix.Write(ends[1], []byte("\n"))
	}
	if err := unix.SetNonblock(ends[1], false); err != nil {
		t.Fatal(err)
	}
	read, write = os.NewFile(uintptr(ends[0]), "log"), os.NewFile(uintptr(ends[1]), "log")
	t.Cleanup(func() { read.Close() })
	return read, write
}

// TestLogReaderStops: the program that reads the log lives and reads nothing. The server starts,
// serves and ends all the same.
func TestLogReaderStops(t *testing.T) {
	for name, more := range map[string][]string{"standard output": nil, "logfile": {"--logfile", "/dev/stdout"}} {
		t.Run(name, func(t *testing.T) {
			port := fmt.Sprint(process.MustPort(t))
			log, out := fullPipe(t)
			cmd := exec.Command(binary, append([]string{"--port", port, "--dir", t.TempDir()}, more...)...)
			cmd.Stdout, cmd.Stderr = out, out
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			defer cmd.Process.Kill()
			out.Close()
			address := "127.0.0.1:" + port
			process.Await(t, "serving", func() bool {
				c, err := wire.Dial(address, time.Second)
				if err != nil {
					return false
				}
				defer c.Close()
				c.Deadline(time.Now().Add(time.Second))
				r, err := c.Do("PING")
				return err == nil && r.Text == "PONG"
			})
			c := talk.Dial(t, address)
			c.Want("AUTH nobody guess", "(error) WRONGPASS invalid username-password pair or user is disabled.") // which is logged
			c.Want("SET a 1", "OK")
			if more == nil { // the reader goes on, and finds everything
				lines := bufio.NewScanner(log)
				for lines.Scan() && !strings.Contains(lines.Text(), "wrong user name") {
				}
				if lines.Text() == "" {
					t.Errorf("the log has no line about the wrong password: %v", lines.Err())
				}
			}
			if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
			if err := cmd.Wait(); err != nil {
				t.Errorf("after SIGTERM: %v, want exit code 0", err)
			}
		})
	}
}
