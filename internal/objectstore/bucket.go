package objectstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"github.com/redoubt-db/redoubt/internal/objectstore/location"
)

const (
	// The size of an object is not known in advance, and S3 allows 10,000 parts of at least 5 MiB.
	// Parts begin small, since each is held in memory, and double in size to reach S3's limit of 5
	// TB.
	partBytesMin     = 8 << 20
	partsPerDoubling = 1000

	requestAttemptsMax = 3 // callers retry too, and report the error meanwhile
	abortTimeout       = 5 * time.Second
)

// s3Store stores objects in S3. It loads the credentials for each operation, so that they can be
// rotated without a restart.
type s3Store struct {
	location.Location
	loadCredentials func() (staticCredentials, error)
	putOptions      minio.PutObjectOptions
	requestAttempts int
	limits          retryLimits

	mu          sync.Mutex
	credentials staticCredentials
	client      *minio.Core // for these credentials
}

func newBucket(l location.Location, credentialsFile string) (_ Store, err error) {
	b := &s3Store{Location: l, requestAttempts: requestAttemptsMax, limits: defaultRetryLimits()}
	b.loadCredentials = func() (staticCredentials, error) { return loadCredentials(credentialsFile) }
	if l.Role != "" {
		if credentialsFile != "" {
			return nil, errors.New("give either the parameter credentials or a credentials file")
		}
		role, err := newRoleCredentials(l.Role)
		if err != nil {
			return nil, err
		}
		b.loadCredentials = role.load
	}
	b.putOptions.DisableContentSha256 = true
	if l.KMSKey != "" {
		b.putOptions.ServerSideEncryption, err = encrypt.NewSSEKMS(l.KMSKey, nil)
	}
	return b, err
}

// do runs an operation, and removes the credentials from its error.
func (s *s3Store) do(operation func(*minio.Core) error) error {
	c, err := s.loadCredentials()
	if err != nil {
		return err
	}
	client, err := s.clientFor(c)
	if err == nil {
		err = operation(client)
	}
	if err != nil {
		return bucketError{fmt.Sprintf("bucket %s: %s", s.Bucket, c.redact(err.Error())), kindOf(err)}
	}
	return nil
}

// bucketError does not wrap the original error, which may contain credentials.
type bucketError struct {
	text string
	kind error // ErrUnavailable, fs.ErrNotExist or nil
}

func (e bucketError) Error() string { return e.text }
func (e bucketError) Unwrap() error { return e.kind }

func kindOf(err error) error {
	var response minio.ErrorResponse
	var network *net.OpError
	var other net.Error
	switch {
	case errors.Is(err, ErrUnavailable), errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.As(err, &network),
		errors.As(err, &other) && other.Timeout():
		return ErrUnavailable
	case !errors.As(err, &response):
		return nil
	case response.Code == minio.NoSuchKey:
		return fs.ErrNotExist
	case isTemporaryStatus(response.StatusCode):
		return ErrUnavailable
	}
	switch response.Code { // CompleteMultipartUpload sends its status 200 before it knows the outcome
	case "InternalError", "ServiceUnavailable", "SlowDown", "RequestTimeout":
		return ErrUnavailable
	}
	return nil
}

func isTemporaryStatus(status int) bool { return status >= 500 || status == http.StatusTooManyRequests }

func (s *s3Store) clientFor(c staticCredentials) (*minio.Core, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.client != nil && s.credentials == c {
		return s.client, nil
	}
	lookup := map[location.Addressing]minio.BucketLookupType{location.Path: minio.BucketLookupPath, location.Virtual: minio.BucketLookupDNS}
	transport, err := minio.DefaultTransport(s.TLS)
	if err != nil {
		return nil, err
	}
	client, err := minio.NewCore(s.Host, &minio.Options{
		Creds: credentials.NewStaticV4(c.accessKey, c.secretKey, c.sessionToken), Secure: s.TLS, Region: s.Region,
		MaxRetries: s.requestAttempts, BucketLookup: lookup[s.Addressing], Transport: withPrivateCAs(transport),
	})
	if err == nil {
		client.SetS3EnableDualstack(s.DualStack)
		s.client, s.credentials = client, c
	}
	return client, err
}

func (s *s3Store) Put(ctx context.Context, name string, r io.Reader) error {
	var part bytes.Buffer
	if _, err := io.CopyN(&part, r, s.partBytes(0)); err == nil {
		return s.putInParts(ctx, s.Prefix+name, &part, r)
	} else if err != io.EOF {
		return err
	}
	md5Sum, shaSum := checksums(part.Bytes())
	return s.do(func(client *minio.Core) error {
		_, err := client.PutObject(ctx, s.Bucket, s.Prefix+name, bytes.NewReader(part.Bytes()), int64(part.Len()), md5Sum, shaSum,
			s.putOptions)
		return err
	})
}

// partBytes returns the size of the part that follows count others.
func (s *s3Store) partBytes(count int) int64 {
	return cmp.Or(s.PartBytes, partBytesMin<<(count/partsPerDoubling))
}

// putInParts uploads an object that consists of part and the rest of r. Once it has begun, it
// outlasts a short outage: otherwise a base that takes hours might never be complete.
func (s *s3Store) putInParts(ctx context.Context, key string, part *bytes.Buffer, r io.Reader) (err error) {
	var id string
	err = s.do(func(client *minio.Core) (err error) {
		id, err = client.NewMultipartUpload(ctx, s.Bucket, key, s.putOptions)
		return err
	})
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			s.abortUpload(ctx, key, id)
		}
	}()
	retry := func(operation func(*minio.Core) error) error {
		return s.limits.retry(ctx, s.limits.outage, func() error { return s.do(operation) })
	}
	var parts []minio.CompletePart
	for part.Len() > 0 {
		md5Sum, shaSum := checksums(part.Bytes())
		var stored minio.ObjectPart
		err := retry(func(client *minio.Core) (err error) {
			stored, err = client.PutObjectPart(ctx, s.Bucket, key, id, len(parts)+1, bytes.NewReader(part.Bytes()), int64(part.Len()),
				minio.PutObjectPartOptions{Md5Base64: md5Sum, Sha256Hex: shaSum, DisableContentSha256: true})
			return err
		})
		if err != nil {
			return err
		}
		parts = append(parts, minio.CompletePart{PartNumber: len(parts) + 1, ETag: stored.ETag})
		part.Reset()
		if _, err := io.CopyN(part, r, s.partBytes(len(parts))); err != nil && err != io.EOF {
			return err
		}
	}
	return retry(func(client *minio.Core) error {
		_, err := client.CompleteMultipartUpload(ctx, s.Bucket, key, id, parts, minio.PutObjectOptions{})
		return err
	})
}

// abortUpload removes the parts of an upload. If that fails, DeleteUnfinished removes them later.
func (s *s3Store) abortUpload(ctx context.Context, key, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
	defer cancel()
	_ = s.do(func(client *minio.Core) error { return client.AbortMultipartUpload(ctx, s.Bucket, key, id) })
}

// checksums returns the values of Content-MD5, which buckets with Object Lock require, and of the
// signed hash. With the latter a request needs no chunked signature, which not all servers support.
func checksums(data []byte) (md5Base64, sha256Hex string) {
	md5Sum, shaSum := md5.Sum(data), sha256.Sum256(data)
	return base64.StdEncoding.EncodeToString(md5Sum[:]), hex.EncodeToString(shaSum[:])
}

func (s *s3Store) Get(ctx context.Context, name string, offset int64) (io.ReadCloser, error) {
	var o minio.GetObjectOptions
	if offset > 0 {
		o.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	var body io.ReadCloser
	var header http.Header
	err := s.do(func(client *minio.Core) (err error) {
		body, _, header, err = client.GetObject(ctx, s.Bucket, s.Prefix+name, o)
		return err
	})
	if err != nil {
		return nil, err
	}
	if offset > 0 && header.Get("Content-Range") == "" { // the server sends the whole object
		if _, err := io.CopyN(io.Discard, responseBody{body}, offset); err != nil {
			return nil, errors.Join(err, body.Close())
		}
	}
	return responseBody{body}, nil
}

// responseBody reports a broken connection as ErrUnavailable.
type responseBody struct{ io.ReadCloser }

func (r responseBody) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	if err != nil && err != io.EOF {
		err = fmt.Errorf("%w: %v", ErrUnavailable, err)
	}
	return n, err
}

func (s *s3Store) List(ctx context.Context, folder, after string) (list []Entry, err error) {
	o := minio.ListObjectsOptions{Prefix: s.Prefix + folder}
	if after != "" {
		o.StartAfter = o.Prefix + after
	}
	err = s.do(func(client *minio.Core) error {
		for object := range client.ListObjectsIter(ctx, s.Bucket, o) {
			if object.Err != nil {
				return object.Err
			}
			if name := strings.TrimPrefix(object.Key, o.Prefix); name > after {
				list = append(list, Entry{name, object.Size, object.LastModified})
			}
		}
		return ctx.Err() // the iterator may just end when ctx is done
	})
	slices.SortFunc(list, func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
	return list, err
}

func (s *s3Store) Delete(ctx context.Context, name string) error {
	return s.do(func(client *minio.Core) error {
		return client.RemoveObject(ctx, s.Bucket, s.Prefix+name, minio.RemoveObjectOptions{})
	})
}

// DeleteUnfinished handles one page of uploads. The next call gets the others.
func (s *s3Store) DeleteUnfinished(ctx context.Context, folder string, before time.Time) error {
	return s.do(func(client *minio.Core) error {
		page, err := client.ListMultipartUploads(ctx, s.Bucket, s.Prefix+folder, "", "", "", 1000)
		for _, u := range page.Uploads {
			if err == nil && !u.Initiated.IsZero() && u.Initiated.Before(before) {
				err = client.AbortMultipartUpload(ctx, s.Bucket, u.Key, u.UploadID)
			}
		}
		return err
	})
}
