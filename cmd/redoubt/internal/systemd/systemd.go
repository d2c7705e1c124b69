// Package systemd reports the server's state to the service manager, as sd_notify(3) describes.
// Units of Type=notify wait for it.
package systemd

import (
	"fmt"
	"net"
	"strings"
	"time"
)

const (
	// Startup may take any time: the process asks the manager to extend the timeout before the
	// previous extension runs out.
	timeoutExtension = 30 * time.Second
	extendInterval   = 10 * time.Second
)

// Manager sends notifications to the service manager. A nil Manager sends none.
type Manager struct{ notifySocket *net.UnixAddr }

// New takes the value of NOTIFY_SOCKET. It returns nil if that is empty.
func New(socket string) *Manager {
	if socket == "" {
		return nil
	}
	return &Manager{&net.UnixAddr{Name: socket, Net: "unixgram"}} // Go also writes @ for the leading zero byte of an abstract name
}

// Starting reports a status and keeps extending the startup timeout, until done is called.
func (m *Manager) Starting(status string) (done func()) {
	if m == nil {
		return func() {}
	}
	fields := []string{"STATUS=" + status, fmt.Sprint("EXTEND_TIMEOUT_USEC=", timeoutExtension.Microseconds())}
	m.notify(fields...)
	ticker := time.NewTicker(extendInterval)
	stop := make(chan struct{})
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				m.notify(fields...)
			case <-stop:
				return
			}
		}
	}()
	return func() {
		close(stop)
		<-stopped
	}
}

// Ready reports that startup is complete.
func (m *Manager) Ready() { m.notify("READY=1", "STATUS=Ready to accept connections") }

// Stopping reports that a requested shutdown has begun, and asks for the time that it takes.
func (m *Manager) Stopping(delay time.Duration) {
	m.notify("STOPPING=1", "STATUS=Ending", fmt.Sprint("EXTEND_TIMEOUT_USEC=", (delay+timeoutExtension).Microseconds()))
}

// notify sends one notification. It ignores errors, since nothing depends on a manager that does
// not listen. The library go-systemd sets no deadline, so a full socket would block it.
func (m *Manager) notify(fields ...string) {
	if m == nil {
		return
	}
	conn, err := net.DialUnix("unixgram", nil, m.notifySocket)
	if err != nil {
		return
	}
	defer conn.Close()
	_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
	_, _ = conn.Write([]byte(strings.Join(fields, "\n")))
}
