package tlsconf

import (
	"crypto/tls"
	"encoding/asn1"
	"net"

	"github.com/redoubt-db/redoubt/conf"
)

// UserNames returns the names that a client's certificate offers for its user, in order of
// preference, as tls-auth-clients-user says. It returns nil without a verified certificate.
func UserNames(view *conf.View, state tls.ConnectionState) (names []string) {
	if len(state.VerifiedChains) == 0 || view.String("tls-auth-clients") == "no" { // members show one even then
		return nil
	}
	cert := state.VerifiedChains[0][0]
	switch view.String("tls-auth-clients-user") {
	case "CN":
		commonName := asn1.ObjectIdentifier{2, 5, 4, 3}
		for _, field := range cert.Subject.Names { // Valkey takes the first, and Subject.CommonName is the last
			if name, isText := field.Value.(string); isText && field.Type.Equal(commonName) {
				return []string{name}
			}
		}
	case "URI":
		for _, uri := range cert.URIs {
			names = append(names, uri.String())
		}
	}
	return names
}

// StateOf returns the state of a connection from which something has been read. Without TLS, that
// is the zero value.
func StateOf(c net.Conn) tls.ConnectionState {
	if secure, ok := c.(*tls.Conn); ok {
		return secure.ConnectionState()
	}
	return tls.ConnectionState{}
}
