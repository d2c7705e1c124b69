package tlsconf

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A node stops trusting a certificate when its CA leaves the files, or when its key is revoked. A
// key stands for all certificates that were ever issued for it. Revoked keys come from two lists:
// the group's, which reaches running members at once, and tls-revoked-keys, which also holds for a
// node without data. Members keep their connections for months, so each change checks those again.

// memberProtocol is what a member offers by ALPN at a client port. The port then asks for a
// certificate even with "tls-auth-clients no". Asking every client would make browsers prompt.
const memberProtocol = "redoubt-member-1"

var errRevoked = errors.New("the key of the certificate is revoked")

// trustState is the part of ActiveConfig that outlasts a reading of the files.
type trustState struct {
	revokedByGroup atomic.Pointer[[]string] // sorted; nil before the first SetRevoked

	mu       sync.Mutex
	watched  map[*watchedConn]struct{}
	onChange func()
}

type watchedConn struct {
	chain []*x509.Certificate
	close func()
}

// Fingerprint returns the SHA-256 hash of a public key in the form of PKIX, in hexadecimal.
func Fingerprint(publicKeyInfo []byte) string { return fmt.Sprintf("%x", sha256.Sum256(publicKeyInfo)) }

// ParseFingerprints returns the fingerprints as Fingerprint writes them, sorted. It also accepts
// capitals and colons.
func ParseFingerprints(words []string) (list []string, err error) {
	for _, word := range words {
		hash, err := hex.DecodeString(strings.ReplaceAll(word, ":", ""))
		if err != nil || len(hash) != sha256.Size {
			return nil, fmt.Errorf("%.80q is not the SHA-256 hash of a public key, which has 64 hexadecimal digits", word)
		}
		list = append(list, hex.EncodeToString(hash))
	}
	slices.Sort(list)
	return list, nil
}

// OwnKeys returns the fingerprints of the keys that this node shows to other members.
func (c *ActiveConfig) OwnKeys() (list []string) {
	m := c.active.Load().members
	if m == nil {
		return nil
	}
	list = append(list, Fingerprint(m.raftPort.Certificates[0].Leaf.RawSubjectPublicKeyInfo))
	if m.clientErr == nil {
		list = append(list, Fingerprint(m.client.Leaf.RawSubjectPublicKeyInfo))
	}
	return slices.Compact(list)
}

// SetRevoked replaces the group's list of fingerprints, which must be sorted. It does not block.
func (c *ActiveConfig) SetRevoked(list []string) {
	if old := c.trust.revokedByGroup.Swap(&list); old == nil || !slices.Equal(*old, list) {
		c.closeWatched(c.IsRevoked)
	}
}

// OnTrustChange sets the function that is called when certificates may have lost their trust. It
// must not block.
func (c *ActiveConfig) OnTrustChange(f func()) {
	c.trust.mu.Lock()
	defer c.trust.mu.Unlock()
	c.trust.onChange = f
}

// IsRevoked reports whether a peer's own certificate has a revoked key. The chain may be empty.
func (c *ActiveConfig) IsRevoked(chain []*x509.Certificate) bool {
	if len(chain) == 0 {
		return false
	}
	key := Fingerprint(chain[0].RawSubjectPublicKeyInfo)
	byGroup := c.trust.revokedByGroup.Load()
	return slices.Contains(c.active.Load().revokedKeys, key) || byGroup != nil && slices.Contains(*byGroup, key)
}

// TrustsClient reports whether the certificate that a client port has verified is still trusted.
func (c *ActiveConfig) TrustsClient(chain []*x509.Certificate) bool {
	clients := c.active.Load().clients
	return clients != nil && len(chain) > 0 && c.trusts(chain, clients.ClientCAs)
}

func (c *ActiveConfig) distrustsMember(chain []*x509.Certificate) bool {
	return !c.trusts(chain, c.active.Load().members.authorities)
}

// trusts ignores that a certificate has expired since the handshake, as an open connection does.
func (c *ActiveConfig) trusts(chain []*x509.Certificate, roots *x509.CertPool) bool {
	at := time.Now()
	if at.After(chain[0].NotAfter) {
		at = chain[0].NotAfter
	}
	return !c.IsRevoked(chain) && verifyChain(chain, roots, x509.ExtKeyUsageAny, at) == nil
}

// WatchMember calls closeConn when the certificate of a connection with a member loses its trust,
// until stop is called. closeConn must not block. It needs tls-cluster.
func (c *ActiveConfig) WatchMember(state tls.ConnectionState, closeConn func()) (stop func()) {
	t, w := &c.trust, &watchedConn{state.PeerCertificates, closeConn}
	t.mu.Lock()
	if t.watched == nil {
		t.watched = map[*watchedConn]struct{}{}
	}
	t.watched[w] = struct{}{}
	t.mu.Unlock()
	if c.distrustsMember(w.chain) { // by a change during the handshake
		closeConn()
	}
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.watched, w)
	}
}

func (c *ActiveConfig) closeWatched(isDistrusted func([]*x509.Certificate) bool) {
	t := &c.trust
	t.mu.Lock()
	watched, onChange := slices.Collect(maps.Keys(t.watched)), t.onChange
	t.mu.Unlock()
	for _, w := range watched {
		if isDistrusted(w.chain) {
			w.close()
		}
	}
	if onChange != nil {
		onChange()
	}
}

// addPeerChecks completes the listeners' configurations, before they are used.
func (c *ActiveConfig) addPeerChecks(l *loadedConfig) {
	if l.clients == nil {
		return
	}
	l.clients.VerifyConnection = func(state tls.ConnectionState) error { return c.refuseRevoked(state.PeerCertificates) }
	m := l.members
	if m == nil {
		return
	}
	m.raftPort.VerifyConnection = func(state tls.ConnectionState) error {
		if err := c.refuseRevoked(state.PeerCertificates); err != nil {
			return err
		}
		return m.checkName(state.PeerCertificates[0])
	}
	if l.clients.ClientAuth != tls.NoClientCert {
		return
	}
	forMembers := l.clients.Clone()
	forMembers.ClientAuth, forMembers.SessionTicketsDisabled = tls.RequireAndVerifyClientCert, true
	l.clients.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.Contains(hello.SupportedProtos, memberProtocol) {
			return forMembers, nil
		}
		return nil, nil
	}
}

func (c *ActiveConfig) refuseRevoked(chain []*x509.Certificate) error {
	if c.IsRevoked(chain) {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: errRevoked}
	}
	return nil
}

// refuseRevokedServer is a dialer's VerifyPeerCertificate. It runs before the dialer sends anything
// secret, and in each handshake, since dialers resume no sessions.
func (c *ActiveConfig) refuseRevokedServer(encoded [][]byte, _ [][]*x509.Certificate) error {
	return c.refuseRevoked(parseCertificates(encoded[:1]))
}
