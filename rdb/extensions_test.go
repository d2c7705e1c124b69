package rdb

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// extendedFile has an index, and a vector set between two strings.
func extendedFile(t testing.TB) []byte {
	var file bytes.Buffer
	w := NewWriter(&file, Version)
	set := Key{DB: 2, Name: []byte("set"), Deadline: 7, Value: &Value{Type: VectorSet, VectorSet: redisVectorSetValue()}}
	text := &Value{Type: String, String: []byte("v")}
	err := errors.Join(w.IndexCommand(bytes.Fields([]byte("FT.CREATE i SCHEMA n NUMERIC"))), w.Key(Key{Name: []byte("a"), Value: text}),
		w.Nested(func(inner *Writer) error { return inner.Key(set) }), w.Key(Key{Name: []byte("b"), Value: text}), w.Close())
	if err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func describeFile(file []byte) (parts []string, err error) {
	err = ReadFile(bytes.NewReader(file), Visitor{
		DecodeModules: true,
		Key: func(k Key) error {
			parts = append(parts, fmt.Sprintf("%d %s %d", k.DB, k.Name, k.Deadline))
			return nil
		},
		IndexCommand: func(args [][]byte) error {
			parts = append(parts, string(bytes.Join(args, []byte(" "))))
			return nil
		},
	})
	return parts, err
}

func TestExtensionsAreRead(t *testing.T) {
	file := extendedFile(t)
	want := []string{"FT.CREATE i SCHEMA n NUMERIC", "0 a 0", "2 set 7", "0 b 0"}
	if got, err := describeFile(file); err != nil || !slices.Equal(got, want) {
		t.Errorf("the file has %q, %v, want %q", got, err, want)
	}
	for size := range file {
		if _, err := describeFile(file[:size]); err == nil {
			t.Errorf("the first %d of %d bytes pass for a file", size, len(file))
		}
	}
}

func TestNestedFileHasNoNestedFile(t *testing.T) {
	var file bytes.Buffer
	w := NewWriter(&file, Version)
	nest := func(inner *Writer) error { return inner.Nested(func(*Writer) error { return nil }) }
	if err := errors.Join(w.Nested(nest), w.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := describeFile(file.Bytes()); !errors.Is(err, ErrCorrupt) {
		t.Errorf("got %v, want ErrCorrupt", err)
	}
}

func TestRedisSkipsExtensions(t *testing.T) {
	r := startRedis(t)
	if err := os.WriteFile(filepath.Join(r.dir, "dump.rdb"), extendedFile(t), 0o644); err != nil {
		t.Fatal(err)
	}
	r.do("DEBUG", "RELOAD", "NOSAVE")
	if info := r.do("INFO", "keyspace"); !strings.Contains(info, "db0:keys=2,") || strings.Contains(info, "db2") {
		t.Errorf("Redis has loaded %s", info)
	}
}
