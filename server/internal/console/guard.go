package console

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

// bodyTimeout is the time that a request may take to arrive.
const bodyTimeout = 5 * time.Second

// checkOrigin returns why a request must be refused before any other processing, or "". Another web
// page may make a browser send requests to this node, either by DNS rebinding, which shows in the
// Host header, or across origins, which shows in Origin.
func (c *Console) checkOrigin(r *http.Request) string {
	if !c.isOwnHost(r) {
		return "Unknown host name: use the address of this node, or set cluster-announce-ip."
	}
	if r.Method != http.MethodPost {
		return ""
	}
	origin, err := url.Parse(r.Header.Get("Origin"))
	if err != nil || origin.Host == "" || !strings.EqualFold(origin.Host, r.Host) {
		return "Cross-origin requests are refused."
	}
	return ""
}

func (c *Console) isOwnHost(r *http.Request) bool {
	host := hostOf(r.Host)
	if strings.EqualFold(host, "localhost") {
		return true
	}
	ip := net.ParseIP(host)
	if ip != nil && ip.IsLoopback() {
		return true
	}
	if local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr); ok && ip != nil &&
		ip.Equal(net.ParseIP(hostOf(local.String()))) {
		return true // the address at which the request has arrived
	}
	return slices.ContainsFunc(c.node.Hosts(), func(own string) bool { return host != "" && strings.EqualFold(host, own) })
}

// hostOf is an address without its port and without the brackets of IPv6.
func hostOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return strings.Trim(address, "[]")
}

// readBody reads the body of a request, which must arrive within bodyTimeout.
func readBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	if err := http.NewResponseController(w).SetReadDeadline(time.Now().Add(bodyTimeout)); err != nil &&
		!errors.Is(err, http.ErrNotSupported) {
		return nil, err
	}
	return io.ReadAll(http.MaxBytesReader(w, r.Body, requestBytesMax))
}
