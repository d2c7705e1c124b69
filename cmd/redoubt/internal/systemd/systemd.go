// Package systemd tells the service manager how far the server is, as sd_notify(3) describes: units of Type=notify wait for it.
package systemd

import (
	"fmt"
	"net"
	"strings"
	"time"
)

const (
	// A start may take any time as long as the process shows life: it asks the manager for another respite before the last one is over.
	respite = 30 * time.Second
	every   = 10 * time.Second
)

// Manager sends news to the service manager. The nil Manager sends none.
type Manager struct{ address *net.UnixAddr }

// New takes the value of NOTIFY_SOCKET, which is empty where no manager asks.
func New(socket string) *Manager {
	if socket == "" {
		return nil
	}
	return &Manager{&net.UnixAddr{Name: socket, Net: "unixgram"}} // Go, too, writes @ for the zero of an abstract name
}

// Starting keeps the service manager from giving up on the start, and shows it the status. Both end when done is called.
func (m *Manager) Starting(status string) (done func()) {
	if m == nil {
		return func() {}
	}
	news := []string{"STATUS=" + status, fmt.Sprint("EXTEND_TIMEOUT_USEC=", respite.Microseconds())}
	m.tell(news...)
	ticker, end, ended := time.NewTicker(every), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				m.tell(news...)
			case <-end:
				return
			}
		}
	}()
	return func() {
		close(end)
		<-ended
	}
}

// Ready ends the start.
func (m *Manager) Ready() { m.tell("READY=1", "STATUS=Ready to accept connections") }

// Stopping says that the process ends because it was asked to.
func (m *Manager) Stopping() {
	m.tell("STOPPING=1", "STATUS=Ending", fmt.Sprint("EXTEND_TIMEOUT_USEC=", respite.Microseconds()))
}

// tell sends news. It ignores errors, since nothing depends on a manager that does not listen.
func (m *Manager) tell(news ...string) {
	if m == nil {
		return
	}
	conn, err := net.DialUnix("unixgram", nil, m.address)
	if err != nil {
		return
	}
	defer conn.Close()
	_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
	_, _ = conn.Write([]byte(strings.Join(news, "\n")))
}
