package tlsconf

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/conf"
)

// ActiveConfig holds the TLS configurations for new connections. Any goroutine may use it.
//
// Each configuration has its own session ticket keys. So a client cannot resume a session from an
// earlier configuration if its certificate is no longer accepted.
type ActiveConfig struct {
	active   atomic.Pointer[loadedConfig]
	prepared *loadedConfig

	atStartup *loadedConfig
	startedAt time.Time

	trust trustState
}

// loadedConfig has the configurations that were built from one reading of the files.
type loadedConfig struct {
	files     *files        // nil if nothing uses TLS
	clients   *tls.Config   // nil if no port uses TLS
	members   *memberConfig // nil without tls-cluster
	source    *tls.Config   // nil without tls-replication
	sourceErr error
	expiries  []CertValidity

	revokedKeys []string // tls-revoked-keys
}

// Open reads the files. It fails if a port cannot use them. What only a dialer needs is no reason
// to refuse a startup: that error comes with each attempt to connect.
func Open(view *conf.View) (*ActiveConfig, error) {
	l, err := load(view, nil)
	if err != nil {
		return nil, err
	}
	return newActiveConfig(l), nil
}

func newActiveConfig(l *loadedConfig) *ActiveConfig {
	c := &ActiveConfig{prepared: l, atStartup: l, startedAt: time.Now()}
	c.addPeerChecks(l)
	c.active.Store(l)
	return c
}

func listens(view *conf.View) bool {
	return view.Int("tls-port") != 0 || view.Int("etcd-port") != 0 && view.Bool("etcd-tls")
}

func connects(view *conf.View) bool { return view.Bool("tls-cluster") || view.Bool("tls-replication") }

// load reads the files unless f has them already.
func load(view *conf.View, f *files) (l *loadedConfig, err error) {
	if !listens(view) && !connects(view) {
		return &loadedConfig{}, nil
	}
	if f == nil {
		f = readFiles(view)
	}
	if view.Bool("tls-cluster") &&
		(view.Int("tls-port") == 0 || !f.has("tls-cert-file") || !f.has("tls-key-file") || !f.has("tls-ca-cert-file")) {
		return nil,
			errors.New("tls-cluster needs tls-port, tls-cert-file, tls-key-file and tls-ca-cert-file: members show each other certificates")
	}
	l = &loadedConfig{files: f, expiries: f.expiries()}
	if l.revokedKeys, err = ParseFingerprints(strings.Fields(view.String("tls-revoked-keys"))); err != nil {
		return nil, fmt.Errorf("tls-revoked-keys: %w", err)
	}
	if listens(view) {
		l.clients, err = f.forClients()
	}
	if err == nil && view.Bool("tls-cluster") {
		l.members, err = f.forMembers(l.clients)
	}
	if err != nil {
		return nil, fmt.Errorf("Failed to configure TLS: %w", err)
	}
	if view.Bool("tls-replication") {
		l.source, l.sourceErr = f.toSource()
	}
	return l, nil
}

// dialErr returns the reason why a dialer cannot use the files.
func (l *loadedConfig) dialErr() error {
	if l.members != nil {
		return cmp.Or(l.members.clientErr, l.sourceErr)
	}
	return l.sourceErr
}

// Prepare builds the configurations for CONFIG SET, and Use puts them in force. As in Redis, a node
// without a TLS port accepts any files. Only one goroutine at a time may call Prepare and Use.
func (c *ActiveConfig) Prepare(view *conf.View) error {
	l, err := load(view, nil)
	if err == nil && listens(view) && (l.members != nil || l.files.has("tls-client-key-file")) {
		_, err = l.files.clientCertificate()
	}
	if err == nil {
		c.addPeerChecks(l)
		c.prepared = l
	}
	return err
}

// Use puts the configurations that Prepare has built in force for new connections.
func (c *ActiveConfig) Use() {
	if c.active.Swap(c.prepared) != c.prepared {
		c.closeWatched(c.distrustsMember)
	}
}

// IsUsed reports whether any listener or dialer uses TLS.
func (c *ActiveConfig) IsUsed() bool { return c.active.Load().files != nil }

// Reload builds the configurations again if the content of their files has changed, and reports
// whether it did. If anything that works now would stop working, it returns an error and changes
// nothing. Reload may run concurrently with Prepare and Use.
func (c *ActiveConfig) Reload(peers Peers) (bool, error) {
	old := c.active.Load()
	if old.files == nil {
		return false, nil
	}
	f := readFiles(old.files.view)
	if f.hash == old.files.hash {
		return false, nil
	}
	next, err := load(f.view, f)
	if err == nil && old.dialErr() == nil {
		err = next.dialErr()
	}
	if err == nil && old.files.incomplete == nil { // Go would load the part of a chain or bundle that is written
		err = f.incomplete
	}
	if now := time.Now(); err == nil && !old.hasExpired(now) { // or there is nothing to keep
		err = next.verifyAsMember(peers, now).firstNew(old.verifyAsMember(peers, now))
	}
	if err != nil {
		return false, err
	}
	c.addPeerChecks(next)
	if !c.active.CompareAndSwap(old, next) {
		return false, nil
	}
	c.closeWatched(c.distrustsMember)
	return true, nil
}

// Config returns the configuration for accepting a client. The caller must not change it.
func (c *ActiveConfig) Config() *tls.Config { return c.active.Load().clients }

// ToSource returns the configuration for a connection to the Redis server of replicaof, or nil
// without tls-replication. The caller must not change it.
func (c *ActiveConfig) ToSource() (*tls.Config, error) {
	l := c.active.Load()
	return l.source, l.sourceErr
}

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
