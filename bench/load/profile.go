package load

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// ProfileArgs returns the directives that a server needs for Profile. port must be free.
func ProfileArgs(port int) []string {
	return []string{"--metrics-port", strconv.Itoa(port), "--enable-debug-command", "local"}
}

// Profile makes a server record a CPU profile while work runs, and writes it to a file. The server
// profiles whole seconds, so this takes at least one.
func Profile(port int, took time.Duration, file string, work func() error) error {
	done := make(chan error, 1)
	go func() {
		done <- fetch(fmt.Sprintf("http://127.0.0.1:%d/debug/pprof/profile?seconds=%d", port, max(1, int(took.Seconds()))), file)
	}()
	err := work()
	if failed := <-done; failed != nil {
		return fmt.Errorf("no profile: %w", failed)
	}
	return err
}

func fetch(url, file string) error {
	r, err := http.Get(url)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	if r.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", r.Status, body)
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, body, 0o644)
}
