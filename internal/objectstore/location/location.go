// Package location parses the address of a folder or an S3 bucket:
//
//	/mnt/backups
//	file:///mnt/backups
//	s3://bucket/prefix?region=eu-west-1
//	s3://bucket/prefix?endpoint=http://10.0.0.9:8333
//	s3://bucket/prefix?credentials=web-identity&kms-key=alias/backups
//
// Errors never quote the address, since a user may have put credentials into it.
package location

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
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

	Role       RoleSource // empty: the credentials are in a file or in the environment
	Addressing Addressing // empty: chosen by the host
	DualStack  bool       // use Amazon's hosts for both IPv4 and IPv6
	PartBytes  int64      // of all parts of an upload; 0 lets them grow
	KMSKey     string     // with which the server encrypts objects; empty: the bucket's default
}

// RoleSource says where temporary credentials come from.
type RoleSource string

// The values of the parameter credentials.
const (
	WebIdentity RoleSource = "web-identity" // STS, in exchange for a token in a file
	Container   RoleSource = "container"    // the agent of ECS or of EKS Pod Identity
	Instance    RoleSource = "instance"     // the metadata service of EC2
)

// Addressing says where a request names the bucket.
type Addressing string

// The values of the parameter addressing.
const (
	Path    Addressing = "path"    // host/bucket/object
	Virtual Addressing = "virtual" // bucket.host/object
)

const (
	amazonHost = "s3.amazonaws.com"

	partMegabytesMin = 5    // S3's minimum
	partMegabytesMax = 1024 // a part is held in memory
)

var (
	errForm        = errors.New("it must be an absolute path, or s3://BUCKET/PREFIX")
	errCredentials = errors.New("it must not contain credentials; put them in a credentials file or in the environment")
	errParameter   = errors.New("its only parameters are endpoint, region, credentials, addressing, part-size-mb and kms-key, once each")
	errRole        = errors.New("its parameter credentials must be web-identity, container or instance")
	errAddressing  = errors.New("its parameter addressing must be path or virtual")
	errPartSize    = fmt.Errorf("its parameter part-size-mb must be between %d and %d", partMegabytesMin, partMegabytesMax)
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
	l := Location{Bucket: u.Host, Host: amazonHost, TLS: true, DualStack: true}
	if prefix := strings.Trim(u.Path, "/"); prefix != "" {
		l.Prefix = prefix + "/"
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return Location{}, errParameter
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if len(query[name]) != 1 {
			return Location{}, errParameter
		}
		if err := l.setParameter(name, query.Get(name)); err != nil {
			return Location{}, err
		}
	}
	return l, nil
}

func (l *Location) setParameter(name, value string) error {
	switch name {
	case "endpoint":
		return l.setEndpoint(strings.TrimSuffix(value, "/"))
	case "region":
		l.Region = value
	case "kms-key":
		l.KMSKey = value
	case "credentials":
		l.Role = RoleSource(value)
		if l.Role != WebIdentity && l.Role != Container && l.Role != Instance {
			return errRole
		}
	case "addressing":
		l.Addressing = Addressing(value)
		if l.Addressing != Path && l.Addressing != Virtual {
			return errAddressing
		}
	case "part-size-mb":
		n, err := strconv.ParseInt(value, 10, 64)
		if err != nil || n < partMegabytesMin || n > partMegabytesMax {
			return errPartSize
		}
		l.PartBytes = n << 20
	default:
		return errParameter
	}
	return nil
}

func (l *Location) setEndpoint(endpoint string) error {
	e, err := url.Parse(endpoint)
	if err != nil || e.Scheme != "http" && e.Scheme != "https" || e.Host == "" || endpoint != e.Scheme+"://"+e.Host {
		return errEndpoint
	}
	l.Host = e.Host
	l.TLS = e.Scheme == "https"
	l.DualStack = strings.Contains(e.Host, ".dualstack.")
	return nil
}
