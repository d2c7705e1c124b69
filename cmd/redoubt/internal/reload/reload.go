// Package reload lets `systemctl reload` ask the server whether a restart would change its
// configuration. Tools call `reload-or-restart` after an edit, and expect that to take effect.
//
// The two processes meet at a socket. The unit restarts the service if the check has removed that.
//
// Serve starts one goroutine, which exits when the listener is closed.
package reload

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"
)

const (
	answerSame    = "same"
	answerChanged = "changed"
	answerMax     = 30 * time.Second
	retryAfter    = time.Second // for Accept, while the process has no free descriptor
)

var errNoService = errors.New("only the systemd service uses this flag; run systemctl reload redoubt")

// Serve answers each Check with the result of hasChanged.
func Serve(path string, hasChanged func() (bool, error)) (io.Closer, error) {
	_ = os.Remove(path) // of a process that has restarted itself; Listen reports a failure
	listener, err := net.Listen("unix", path)
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			switch conn, err := listener.Accept(); {
			case errors.Is(err, net.ErrClosed):
				return
			case err != nil:
				time.Sleep(retryAfter)
			default:
				_, _ = io.WriteString(conn, answerOf(hasChanged())) // Check reports a failure
				conn.Close()
			}
		}
	}()
	return listener, nil
}

func answerOf(hasChanged bool, err error) string {
	switch {
	case err != nil:
		return err.Error()
	case hasChanged:
		return answerChanged
	}
	return answerSame
}

// Check removes the socket if something has changed, or if the server does not answer. It returns
// an error for a configuration that cannot be parsed.
func Check(path string, out io.Writer) error {
	if path == "" {
		return errNoService
	}
	switch answer := ask(path); answer {
	case answerSame:
		if !hasUnitChanged(path) {
			return nil
		}
		fmt.Fprintln(out, "The unit, its environment or the program has changed, so the service restarts")
	case answerChanged:
		fmt.Fprintln(out, "The configuration has changed, or the unit copies a part of it at each start, so the service restarts")
	case "":
		fmt.Fprintln(out, "The server does not answer, so the service restarts")
	default:
		return fmt.Errorf("%s\nThe server goes on with its previous configuration", answer)
	}
	if err := os.Remove(path); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

func ask(path string) string {
	conn, err := net.DialTimeout("unix", path, answerMax)
	if err != nil {
		return ""
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(answerMax)) // systemd has a timeout too
	answer, _ := io.ReadAll(conn)
	return string(answer)
}
