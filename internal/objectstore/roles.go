package objectstore

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/redoubt-db/redoubt/internal/objectstore/location"
)

const (
	webIdentityTokenName = "AWS_WEB_IDENTITY_TOKEN_FILE"
	containerFullURIName = "AWS_CONTAINER_CREDENTIALS_FULL_URI"
	containerPathName    = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"
	stsEndpointName      = "AWS_ENDPOINT_URL_STS"
	instanceEndpointName = "AWS_EC2_METADATA_SERVICE_ENDPOINT"

	roleRequestTimeout = 10 * time.Second
)

// roleCredentials are temporary credentials, which are renewed before they expire.
type roleCredentials struct {
	source location.RoleSource
	cache  *credentials.Credentials
}

// newRoleCredentials does no I/O. minio-go chooses the source by the environment, and falls back to
// the instance's metadata service. That choice must be the one that the operator has asked for.
func newRoleCredentials(source location.RoleSource) (*roleCredentials, error) {
	transport := withPrivateCAs(http.DefaultTransport.(*http.Transport).Clone())
	provider := &credentials.IAM{Client: &http.Client{Transport: roleTransport{transport}, Timeout: roleRequestTimeout}}
	found := location.Instance
	switch {
	case os.Getenv(webIdentityTokenName) != "":
		found, provider.Endpoint = location.WebIdentity, os.Getenv(stsEndpointName)
	case cmp.Or(os.Getenv(containerFullURIName), os.Getenv(containerPathName)) != "":
		found, transport.Proxy = location.Container, nil
	default:
		provider.Endpoint, transport.Proxy = strings.TrimSuffix(os.Getenv(instanceEndpointName), "/"), nil
	}
	switch {
	case found == source:
		return &roleCredentials{source, credentials.New(provider)}, nil
	case found != location.Instance:
		return nil, fmt.Errorf("it asks for credentials=%s, but the environment is set up for credentials=%s", source, found)
	case source == location.WebIdentity:
		return nil, errors.New("credentials=web-identity needs the environment variables " + webIdentityTokenName + " and AWS_ROLE_ARN")
	}
	return nil, errors.New("credentials=container needs the environment variable " + containerFullURIName + " or " + containerPathName)
}

func (r *roleCredentials) load() (staticCredentials, error) {
	v, err := r.cache.GetWithContext(nil)
	if err == nil && (v.AccessKeyID == "" || v.SecretAccessKey == "") {
		r.cache.Expire()
		err = errors.New("the answer has none")
	}
	if err != nil {
		return staticCredentials{}, bucketError{fmt.Sprintf("cannot get the %s credentials: %v", r.source, err), kindOf(err)}
	}
	return staticCredentials{v.AccessKeyID, v.SecretAccessKey, v.SessionToken}, nil
}

// roleTransport reports a temporary refusal as ErrUnavailable. minio-go would keep only its text.
type roleTransport struct{ http.RoundTripper }

func (t roleTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.RoundTripper.RoundTrip(request)
	if err == nil && isTemporaryStatus(response.StatusCode) {
		response.Body.Close()
		return nil, fmt.Errorf("%w: %s", ErrUnavailable, response.Status)
	}
	return response, err
}
