package objectstore

import (
	"crypto/x509"
	"net/http"
	"os"

	"github.com/redoubt-db/redoubt/internal/pemfile"
)

// withPrivateCAs makes a transport trust all certificates of SSL_CERT_FILE, and returns it. Go
// reads that file too, but skips a certificate after a byte order mark.
func withPrivateCAs(t *http.Transport) *http.Transport {
	text, err := pemfile.Read(os.Getenv("SSL_CERT_FILE"))
	if err != nil || t.TLSClientConfig == nil {
		return t
	}
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	pool.AppendCertsFromPEM(text)
	t.TLSClientConfig.RootCAs = pool
	return t
}
