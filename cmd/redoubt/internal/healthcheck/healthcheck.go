// Package healthcheck connects the health check of a container to the server in that container.
//
// The check knows neither the server's ports nor its password or certificates, and the file system
// may be read-only. So the two meet at an abstract Unix socket. Its name contains the mount
// namespace, since containers may share a network.
//
// Serve starts one goroutine, which exits when the listener is closed.
package healthcheck

import (
	"errors"
	"io"
	"net"
	"os"
	"time"
)

const (
	answer     = "ok\n"
	answerMax  = 10 * time.Second
	retryAfter = time.Second // for Accept, while the process has no free descriptor
)

func address() string {
	namespace, _ := os.Readlink("/proc/self/ns/mnt") // both ends agree without it too
	return "@redoubt-health-" + namespace
}

// Serve makes Check succeed from now on.
func Serve() (io.Closer, error) {
	listener, err := net.Listen("unix", address())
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
				_, _ = io.WriteString(conn, answer) // the check reports a failure
				conn.Close()
			}
		}
	}()
	return listener, nil
}

// Check returns an error unless the server answers.
func Check() error {
	conn, err := net.DialTimeout("unix", address(), answerMax)
	if err != nil {
		return errors.New("the server of this container has not started yet")
	}
	defer conn.Close()
	if err = conn.SetDeadline(time.Now().Add(answerMax)); err == nil {
		_, err = io.ReadFull(conn, make([]byte, len(answer)))
	}
	return err
}
