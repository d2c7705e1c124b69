package objectstore

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// mockRoles starts a server that acts as STS, a container agent and a metadata service. Each answer
// has a new access key. All endpoints in the environment are that server, and no source is set up.
func mockRoles(t *testing.T, lifetime time.Duration) (url string, requests *atomic.Int32) {
	requests = new(atomic.Int32)
	var issued atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		expires := time.Now().Add(lifetime).UTC().Format(time.RFC3339)
		asJSON := func(source string) {
			fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":"%s-%d","SecretAccessKey":"secret","Token":"session","Expiration":%q}`,
				source, issued.Add(1), expires)
		}
		switch {
		case r.FormValue("WebIdentityToken") == "identity" && r.FormValue("RoleArn") == "arn:test":
			fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">`+
				`<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>web-identity-%d</AccessKeyId>`+
				`<SecretAccessKey>secret</SecretAccessKey><SessionToken>session</SessionToken><Expiration>%s</Expiration>`+
				`</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, issued.Add(1), expires)
		case r.URL.Path == "/container" && r.Header.Get("Authorization") == "identity":
			asJSON("container")
		case r.URL.Path == "/latest/api/token":
			fmt.Fprint(w, "token")
		case r.URL.Path == "/latest/meta-data/iam/security-credentials/":
			fmt.Fprint(w, "role")
		case r.URL.Path == "/latest/meta-data/iam/security-credentials/role":
			asJSON("instance")
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(server.Close)
	for _, name := range []string{webIdentityTokenName, containerFullURIName, containerPathName, "AWS_CONTAINER_AUTHORIZATION_TOKEN"} {
		t.Setenv(name, "")
	}
	t.Setenv(stsEndpointName, server.URL)
	t.Setenv(instanceEndpointName, server.URL)
	return server.URL, requests
}

func TestRoles(t *testing.T) {
	token := filepath.Join(t.TempDir(), "token")
	must(t, os.WriteFile(token, []byte("identity"), 0o600))
	for _, source := range []string{"web-identity", "container", "instance"} {
		for lifetime, secondKey := range map[time.Duration]string{time.Hour: "-1/", -time.Minute: "-2/"} {
			url, _ := mockRoles(t, lifetime)
			switch source {
			case "web-identity":
				t.Setenv(webIdentityTokenName, token)
				t.Setenv("AWS_ROLE_ARN", "arn:test")
			case "container":
				t.Setenv(containerFullURIName, url+"/container")
				t.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token)
			}
			headers := make(chan http.Header, 2)
			b := mockBucket(t, "&credentials="+source, func(_ http.ResponseWriter, r *http.Request) { headers <- r.Header })
			for _, key := range []string{"-1/", secondKey} {
				must(t, b.Put(t.Context(), "a", strings.NewReader("b")))
				if h := <-headers; !strings.Contains(h.Get("Authorization"), source+key) || h.Get("X-Amz-Security-Token") != "session" {
					t.Errorf("%s, valid for %s: the request has %v, want the key %s", source, lifetime, h, source+key)
				}
			}
		}
	}
}

func TestRolesOnlyOnRequest(t *testing.T) {
	url, requests := mockRoles(t, time.Hour)
	t.Setenv(accessKeyName, "")
	refused := func(parameters, file, reason string) {
		t.Helper()
		s, err := Open("s3://bucket?region=here&endpoint="+url+parameters, file)
		if err == nil {
			_, err = s.List(t.Context(), "", "")
		}
		if err == nil || !strings.Contains(err.Error(), reason) || requests.Load() > 0 {
			t.Errorf("%q: %v after %d requests, want %q and none", parameters, err, requests.Load(), reason)
		}
	}
	refused("", "", "there are no credentials")
	refused("&credentials=web-identity", "", webIdentityTokenName)
	refused("&credentials=container", "", containerFullURIName)
	refused("&credentials=instance", "/file", "either")
	t.Setenv(containerFullURIName, url+"/container")
	refused("", "", "there are no credentials")
	refused("&credentials=instance", "", "set up for credentials=container")
}

func TestEqualPartsWithKMS(t *testing.T) {
	sizes, keys := map[int]int{}, map[string]string{}
	b := mockBucket(t, "&part-size-mb=5&kms-key=alias/backup", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("uploadId") == "" {
			keys[r.URL.Path] = r.Header.Get("X-Amz-Server-Side-Encryption") + " " +
				r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id")
		}
		multipartServer(sizes)(w, r)
	})
	must(t, b.Put(t.Context(), "large", bytes.NewReader(make([]byte, 5<<20+1))))
	must(t, b.Put(t.Context(), "small", strings.NewReader("a")))
	if sizes[1] != 5<<20 || sizes[2] != 1 || b.partBytes(9999) != 5<<20 {
		t.Errorf("the parts have the sizes %v, and the last possible one %d", sizes, b.partBytes(9999))
	}
	if want := "aws:kms alias/backup"; keys["/bucket/large"] != want || keys["/bucket/small"] != want {
		t.Errorf("the uploads ask for the encryption %v", keys)
	}
}

// TestHosts reads the host from a presigned URL, which takes no request.
func TestHosts(t *testing.T) {
	for parameters, want := range map[string]string{
		"": "bucket.s3.dualstack.eu-west-1.amazonaws.com/a",
		"&endpoint=https://s3.eu-west-1.amazonaws.com":           "bucket.s3.eu-west-1.amazonaws.com/a",
		"&endpoint=https://s3.dualstack.eu-west-1.amazonaws.com": "bucket.s3.dualstack.eu-west-1.amazonaws.com/a",
		"&addressing=path":                                "s3.dualstack.eu-west-1.amazonaws.com/bucket/a",
		"&endpoint=https://s3.example":                    "s3.example/bucket/a",
		"&endpoint=https://s3.example&addressing=virtual": "bucket.s3.example/a",
	} {
		s, err := Open("s3://bucket?region=eu-west-1"+parameters, "")
		must(t, err)
		client, err := s.(*s3Store).clientFor(staticCredentials{"id", "secret", ""})
		must(t, err)
		u, err := client.PresignedGetObject(t.Context(), "bucket", "a", time.Minute, nil)
		if must(t, err); u.Host+u.Path != want {
			t.Errorf("%q leads to %s, want %s", parameters, u.Host+u.Path, want)
		}
	}
}

func TestBusyCredentialsAgentIsTemporary(t *testing.T) {
	token := filepath.Join(t.TempDir(), "token")
	must(t, os.WriteFile(token, []byte("identity"), 0o600))
	for status, isTemporary := range map[int]bool{429: true, 500: true, 503: true, 403: false} {
		agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { refuse(w, status, "Refused") }))
		t.Cleanup(agent.Close)
		for _, source := range []string{"web-identity", "container", "instance"} {
			mockRoles(t, time.Hour)
			t.Setenv(stsEndpointName, agent.URL)
			t.Setenv(instanceEndpointName, agent.URL)
			switch source {
			case "web-identity":
				t.Setenv(webIdentityTokenName, token)
				t.Setenv("AWS_ROLE_ARN", "arn:test")
			case "container":
				t.Setenv(containerFullURIName, agent.URL)
				t.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token)
			}
			b := mockBucket(t, "&credentials="+source, func(http.ResponseWriter, *http.Request) {})
			if err := b.Put(t.Context(), "a", strings.NewReader("b")); err == nil || errors.Is(err, ErrUnavailable) != isTemporary {
				t.Errorf("%s answers %d: %v, want a temporary error: %t", source, status, err, isTemporary)
			}
		}
	}
}

func TestErrorAfterStatusOK(t *testing.T) {
	for code, isTemporary := range map[string]bool{"InternalError": true, "SlowDown": true, "InvalidPart": false} {
		var completions atomic.Int32
		serve := multipartServer(map[int]int{})
		b := mockBucket(t, "&part-size-mb=5", func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost && r.URL.Query().Has("uploadId") && completions.Add(1) == 1 {
				refuse(w, http.StatusOK, code)
				return
			}
			serve(w, r)
		})
		if err := b.Put(t.Context(), "large", bytes.NewReader(make([]byte, 5<<20+1))); (err == nil) != isTemporary {
			t.Errorf("%s: %v after %d attempts", code, err, completions.Load())
		}
	}
}
