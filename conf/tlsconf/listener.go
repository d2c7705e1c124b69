package tlsconf

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/conf"
)

// ActiveConfig holds the TLS configuration for new client connections. Each configuration has its
// own session ticket keys. So a client cannot resume a session from an earlier configuration if its
// certificate is no longer accepted.
type ActiveConfig struct {
	active   atomic.Pointer[loadedConfig]
	prepared *loadedConfig
}

// loadedConfig is a TLS configuration with what it was built from.
type loadedConfig struct {
	config    *tls.Config
	confView  *conf.View
	filesHash [sha256.Size]byte
}

// load takes the fingerprint first, so that a file which changes in between is loaded again.
func load(view *conf.View) (l *loadedConfig, err error) {
	l = &loadedConfig{confView: view, filesHash: fingerprint(view)}
	if l.config, err = Clients(view); err != nil {
		return nil, err
	}
	return l, nil
}

// fingerprint hashes the content of the files that Clients reads. Modification times would miss a
// change of a symbolic link, which is how Kubernetes updates a Secret.
func fingerprint(view *conf.View) (sum [sha256.Size]byte) {
	h := sha256.New()
	paths := []string{view.String("tls-cert-file"), view.String("tls-key-file"), view.String("tls-ca-cert-file")}
	for _, path := range append(paths, filesIn(view.String("tls-ca-cert-dir"))...) {
		text, _ := os.ReadFile(path) // a missing file counts as an empty one
		fmt.Fprintln(h, len(text))
		h.Write(text)
	}
	h.Sum(sum[:0])
	return sum
}

// filesIn returns the paths in a directory, or none if that cannot be read.
func filesIn(dir string) (paths []string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		paths = append(paths, filepath.Join(dir, e.Name()))
	}
	return paths
}

// Prepare builds a configuration from the directives and the files that they name. Use puts it in
// force. Only one goroutine at a time may call Prepare and Use.
func (c *ActiveConfig) Prepare(view *conf.View) (err error) {
	c.prepared, err = load(view)
	return err
}

// Use puts the configuration that Prepare has built in force for new connections.
func (c *ActiveConfig) Use() { c.active.Store(c.prepared) }

// Reload builds the configuration in force again if the content of its files has changed, and
// reports whether it did. After an error the configuration stays as it is. Reload may run
// concurrently with Prepare and Use.
func (c *ActiveConfig) Reload() (bool, error) {
	old := c.active.Load()
	if old == nil || fingerprint(old.confView) == old.filesHash {
		return false, nil
	}
	next, err := load(old.confView)
	return err == nil && c.active.CompareAndSwap(old, next), err
}

// Config returns the configuration that is in force. The caller must not change it.
func (c *ActiveConfig) Config() *tls.Config { return c.active.Load().config }

// Listener returns a TLS listener on top of plain. Each connection keeps the configuration that was
// in force when it was accepted.
func (c *ActiveConfig) Listener(plain net.Listener) net.Listener { return &listener{plain, c} }

type listener struct {
	net.Listener
	tlsConfig *ActiveConfig
}

// Accept returns the next connection without waiting for its TLS handshake.
func (l *listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return tls.Server(c, l.tlsConfig.Config()), nil
}
