package objectstore

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"time"
)

var bucketURL = flag.String("bucket", "", "also test this s3:// URL, which must be empty; `make s3` starts a server for it")

func TestStores(t *testing.T) {
	addresses := []string{t.TempDir()}
	if *bucketURL != "" {
		addresses = append(addresses, *bucketURL)
	}
	for _, address := range addresses {
		s, err := Open(address, "")
		must(t, err)
		checkObjects(t, s)
		checkListing(t, s)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func checkObjects(t *testing.T, s Store) {
	ctx, data := t.Context(), make([]byte, 2*partBytesMin+1)
	rand.NewChaCha8([32]byte{}).Read(data)
	sizes := []int{0, 5}
	if _, hasParts := s.(*s3Store); hasParts {
		sizes = append(sizes, partBytesMin-1, partBytesMin, partBytesMin+1, len(data))
	}
	for _, size := range sizes {
		name := fmt.Sprint("objects/a/", size)
		if s.Put(ctx, name, io.MultiReader(bytes.NewReader(data[:size]), iotest.ErrReader(errors.New("broken")))) == nil {
			t.Errorf("%d bytes and an error were stored", size)
		}
		if list, err := s.List(ctx, "objects/a/", ""); len(list) > 0 || err != nil {
			t.Errorf("after a failed Put there are %v, %v", list, err)
		}
		must(t, s.Put(ctx, name, bytes.NewReader(data[:size])))
		r, err := s.Get(ctx, name, int64(size/2))
		must(t, err)
		got, err := io.ReadAll(r)
		if must(t, errors.Join(err, r.Close())); !bytes.Equal(got, data[size/2:size]) {
			t.Errorf("the second half of %d bytes came back as %d other bytes", size, len(got))
		}
		must(t, errors.Join(s.DeleteUnfinished(ctx, "objects/a/", time.Now()), s.Delete(ctx, name), s.Delete(ctx, name)))
		if _, err := s.Get(ctx, name, 0); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("Get of a deleted object: %v", err)
		}
	}
}

func checkListing(t *testing.T, s Store) {
	ctx, count := t.Context(), 3
	if _, hasPages := s.(*s3Store); hasPages {
		count = 1003
	}
	for i := range count {
		must(t, s.Put(ctx, fmt.Sprintf("list/many/%04d", i), strings.NewReader("xy")))
	}
	if list, err := s.List(ctx, "list/many/", "0000"); err != nil || len(list) != count-1 ||
		list[0].Name != "0001" || list[0].SizeBytes != 2 || list[0].ModifiedAt.IsZero() {
		t.Errorf("%d entries after the first one, %v; want %d", len(list), err, count-1)
	}
	if list, err := s.List(ctx, "list/", ""); err != nil || len(list) != 1 || list[0].Name != "many/" {
		t.Errorf("the parent has %v, %v", list, err)
	}
}

func TestFolderIsNotCreated(t *testing.T) {
	s := folderStore{filepath.Join(t.TempDir(), "not-mounted")}
	if _, err := s.List(t.Context(), "a/", ""); err == nil || s.Put(t.Context(), "a/b/c", strings.NewReader("")) == nil {
		t.Error("a missing folder is used")
	}
}

func TestFolderDeletesOnlyOldUnfinishedFiles(t *testing.T) {
	s := folderStore{t.TempDir()}
	must(t, errors.Join(os.WriteFile(s.path(unfinishedPrefix+"1"), nil, 0o600), os.WriteFile(s.path("object"), nil, 0o600)))
	for i, before := range []time.Time{time.Now().Add(-time.Hour), time.Now().Add(time.Hour)} {
		must(t, s.DeleteUnfinished(t.Context(), "", before))
		if files, _ := os.ReadDir(s.rootDir); len(files) != 2-i {
			t.Errorf("before %v: %v remain", before, files)
		}
	}
}

// A FIFO blocks like a file on a network file system whose server is gone.
func TestFolderThatHangs(t *testing.T) {
	dir := t.TempDir()
	must(t, syscall.Mkfifo(filepath.Join(dir, "object"), 0o600))
	s, err := Open(dir, "")
	must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if _, err := s.Get(ctx, "object", 0); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("an open that hangs: %v", err)
	}

	writer, err := os.OpenFile(filepath.Join(dir, "object"), os.O_RDWR, 0)
	must(t, err)
	defer writer.Close()
	ctx, cancel = context.WithCancel(t.Context())
	defer cancel()
	r, err := s.Get(ctx, "object", 0)
	must(t, err)
	defer r.Close()
	cancel()
	if _, err := io.ReadAll(r); !errors.Is(err, context.Canceled) {
		t.Errorf("a read that hangs: %v", err)
	}
}

// TestCredentialsAreRotatedAndRedacted uses a server that repeats the access key in its error.
func TestCredentialsAreRotatedAndRedacted(t *testing.T) {
	keys := make(chan string, 100)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
		key, _, _ := strings.Cut(credential, "/")
		keys <- key
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, "<Error><Code>InvalidAccessKeyId</Code><Message>unknown key %s</Message></Error>", key)
	}))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "credentials")
	s, err := Open("s3://bucket?region=here&endpoint="+server.URL, file)
	must(t, err)
	for _, key := range []string{"FIRSTKEY", "SECONDKEY"} {
		must(t, os.WriteFile(file, []byte("AWS_ACCESS_KEY_ID="+key+"\nAWS_SECRET_ACCESS_KEY=SECRET"), 0o600))
		err := s.Put(t.Context(), "a", strings.NewReader("b"))
		if err == nil || err.Error() != "bucket bucket: unknown key (redacted)" || len(keys) != 1 || <-keys != key {
			t.Errorf("with %s: %v", key, err)
		}
	}
}

func TestParseCredentials(t *testing.T) {
	for _, text := range []string{
		"AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=SECRET/+=",
		"\ufeffaws_access_key_id = id\r\naws_secret_access_key = SECRET/+=\r\n",
		"[default]\rregion = x\r# aws_access_key_id = old\raws_access_key_id=id\raws_secret_access_key=SECRET/+=",
		"export AWS_ACCESS_KEY_ID='id'\nexport AWS_SECRET_ACCESS_KEY=\"SECRET/+=\"\n",
	} {
		if c, err := parseCredentials(text); c != (staticCredentials{"id", "SECRET/+=", ""}) || err != nil {
			t.Errorf("%q is read as %v, %v", text, c, err)
		}
	}
	whole := "aws_access_key_id=id\naws_secret_access_key=SECRET\n"
	for _, text := range []string{
		"", "id:SECRET", "aws_secret_access_key=SECRET", whole + whole, whole + strings.Repeat("\n", credentialsFileMax),
	} {
		if _, err := parseCredentials(text); err == nil || strings.Contains(strings.ReplaceAll(err.Error(), secretKeyName, ""), "SECRET") {
			t.Errorf("%.60q: %v", text, err)
		}
	}
}

func FuzzCredentials(f *testing.F) {
	f.Add("aws_access_key_id=id\naws_secret_access_key=key\n")
	f.Fuzz(func(t *testing.T, text string) {
		if c, err := parseCredentials(text); err == nil && (c.accessKey == "" || c.secretKey == "") {
			t.Errorf("%q has no complete credentials", text)
		}
	})
}
