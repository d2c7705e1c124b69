// Package location parses the address of a folder or an S3 bucket:
//
//	/mnt/backups
//	file:///mnt/backups
//	s3://bucket/prefix?region=eu-west-1
//	s3://bucket/prefix?endpoint=http://10.0.0.9:8333
//
// Errors never quote the address, since a user may have put credentials into it.
package location

import (
	"errors"
	"net/url"
	"path/filepath"
	"strings"
)

// Location is a folder, or a prefix in a bucket.
type Location struct {
	Folder string // an absolute path; empty for a bucket

	Bucket string
	Prefix string // empty, or ends with a slash
	Host   string // of the server, perhaps with a port
	TLS    bool
	Region string // empty: the server is asked
}

const amazonHost = "s3.amazonaws.com"

var (
	errForm        = errors.New("it must be an absolute path, or s3://BUCKET/PREFIX")
	errCredentials = errors.New("it must not contain credentials; put them in a credentials file or in the environment")
	errParameter   = errors.New("its only parameters are endpoint and region, once each")
	errEndpoint    = errors.New("its endpoint must be http://HOST[:PORT] or https://HOST[:PORT]")
)

// IsURL reports whether a text begins with one of the schemes.
func IsURL(text string) bool {
	return strings.HasPrefix(text, "s3://") || strings.HasPrefix(text, "file://")
}

// Parse parses an address.
func Parse(text string) (Location, error) {
	if filepath.IsAbs(text) {
		return Location{Folder: filepath.Clean(text)}, nil
	}
	// The parser would take a secret with a slash for a port and a path.
	if strings.HasPrefix(text, "s3://") && strings.Contains(text, "@") {
		return Location{}, errCredentials
	}
	u, err := url.Parse(text)
	switch {
	case err != nil || !IsURL(text) || u.Fragment != "":
		return Location{}, errForm
	case u.Scheme == "s3":
		return parseBucket(u)
	case u.Host != "" || u.User != nil || u.RawQuery != "" || !filepath.IsAbs(u.Path):
		return Location{}, errForm
	}
	return Location{Folder: filepath.Clean(u.Path)}, nil
}

func parseBucket(u *url.URL) (Location, error) {
	if u.Host == "" || strings.Contains(u.Host, ":") {
		return Location{}, errForm
	}
	l := Location{Bucket: u.Host, Host: amazonHost, TLS: true}
	if prefix := strings.Trim(u.Path, "/"); prefix != "" {
		l.Prefix = prefix + "/"
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return Location{}, errParameter
	}
	for name, values := range query {
		if name != "endpoint" && name != "region" || len(values) != 1 {
			return Location{}, errParameter
		}
	}
	if l.Region = query.Get("region"); !query.Has("endpoint") {
		return l, nil
	}
	endpoint := strings.TrimSuffix(query.Get("endpoint"), "/")
	e, err := url.Parse(endpoint)
	if err != nil || e.Scheme != "http" && e.Scheme != "https" || e.Host == "" || endpoint != e.Scheme+"://"+e.Host {
		return Location{}, errEndpoint
	}
	l.Host, l.TLS = e.Host, e.Scheme == "https"
	return l, nil
}
