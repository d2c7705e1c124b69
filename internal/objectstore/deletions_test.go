package objectstore

import (
	"context"
	"io"
	"os"
	"strings"
	"testing"
	"testing/iotest"
)

func TestOnlyACompleteUploadReplacesAFile(t *testing.T) {
	store := folderStore{t.TempDir()}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for _, upload := range []struct {
		name    string
		ctx     context.Context
		content io.Reader
		want    string
	}{
		{"the first upload", t.Context(), strings.NewReader("old"), "old"},
		{"an error", t.Context(), iotest.TimeoutReader(strings.NewReader("half")), "old"},
		{"a shutdown", canceled, strings.NewReader("half"), "old"},
		{"a complete upload", t.Context(), strings.NewReader("new"), "new"},
	} {
		putErr := store.Put(upload.ctx, "object", upload.content)
		got, err := os.ReadFile(store.path("object"))
		if string(got) != upload.want {
			t.Errorf("after %s (%v) the file has %q, %v; want %q", upload.name, putErr, got, err, upload.want)
		}
	}
}
