package objectstore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"
	"time"
)

// mockBucket returns a store whose requests go to handler, and which hardly waits between attempts.
func mockBucket(t *testing.T, parameters string, handler http.HandlerFunc) *s3Store {
	t.Setenv(accessKeyName, "test-access")
	t.Setenv(secretKeyName, "test-secret")
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	s, err := Open("s3://bucket?region=here&endpoint="+server.URL+parameters, "")
	must(t, err)
	b := s.(*s3Store)
	b.requestAttempts, b.limits.firstPause = 1, time.Millisecond
	return b
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%[1]s</Code><Message>%[1]s</Message></Error>", code)
}

// brokenWriter sends the beginning of a body, and then calls end.
type brokenWriter struct {
	http.ResponseWriter
	end func()
}

func (w brokenWriter) Write(p []byte) (int, error) {
	w.ResponseWriter.Write(p[:1000])
	http.NewResponseController(w.ResponseWriter).Flush()
	w.end()
	panic(http.ErrAbortHandler)
}

func TestDownloadContinues(t *testing.T) {
	data := make([]byte, 100_000)
	rand.NewChaCha8([32]byte{}).Read(data)
	var requests atomic.Int32
	b := mockBucket(t, "", func(w http.ResponseWriter, r *http.Request) {
		switch requests.Add(1) {
		case 1, 3:
			refuse(w, http.StatusServiceUnavailable, "SlowDown")
			return
		case 2:
			w = brokenWriter{w, func() {}}
		case 4:
			w = brokenWriter{w, func() { <-r.Context().Done() }}
		}
		http.ServeContent(w, r, "", time.Unix(1e9, 0), bytes.NewReader(data))
	})
	s := &retryingStore{Store: b, limits: b.limits}
	s.limits.stall = 300 * time.Millisecond
	r, err := s.Get(t.Context(), "object", 0)
	must(t, err)
	defer r.Close()
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, data) || requests.Load() < 5 {
		t.Errorf("%d requests gave %d bytes, %v; want the %d of the object", requests.Load(), len(got), err, len(data))
	}
}

func TestKindsOfErrors(t *testing.T) {
	for code, c := range map[string]struct {
		status               int
		unavailable, missing bool
	}{
		"SlowDown": {503, true, false}, "InternalError": {500, true, false}, "TooManyRequests": {429, true, false},
		"NoSuchKey": {404, false, true}, "NoSuchBucket": {404, false, false}, "AccessDenied": {403, false, false},
	} {
		var requests atomic.Int32
		b := mockBucket(t, "", func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			refuse(w, c.status, code)
		})
		s := &retryingStore{Store: b, limits: b.limits}
		s.limits.firstContact = 50 * time.Millisecond
		_, err := s.Get(t.Context(), "object", 0)
		if errors.Is(err, ErrUnavailable) != c.unavailable || errors.Is(err, fs.ErrNotExist) != c.missing ||
			!c.unavailable && requests.Load() != 1 {
			t.Errorf("%s: %v after %d requests", code, err, requests.Load())
		}
	}
}

// multipartServer accepts uploads in parts. It refuses the first attempt of each part.
func multipartServer(sizes map[int]int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		number, _ := strconv.Atoi(r.URL.Query().Get("partNumber"))
		switch _, isKnown := sizes[number]; {
		case r.URL.Query().Has("uploads"):
			fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
		case number == 0:
			fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>bucket</Bucket></CompleteMultipartUploadResult>")
		case !isKnown:
			sizes[number] = 0
			refuse(w, http.StatusServiceUnavailable, "SlowDown")
		default:
			sizes[number] = len(body)
		}
	}
}

func TestUploadContinues(t *testing.T) {
	sizes := map[int]int{}
	b := mockBucket(t, "", multipartServer(sizes))
	must(t, b.Put(t.Context(), "object", bytes.NewReader(make([]byte, partBytesMin+5))))
	if len(sizes) != 2 || sizes[1] != partBytesMin || sizes[2] != 5 {
		t.Errorf("the parts have the sizes %v", sizes)
	}
}
