package command

import "testing"

func FuzzRenames(f *testing.F) {
	f.Add([]byte("\x03PUT\x03SET\x03SET\x00"), "put")
	f.Add([]byte("\x03PUT\xffSET"), "PUT")
	f.Fuzz(func(t *testing.T, encoded []byte, name string) {
		Renames(encoded).Resolve([]byte(name))
		list := append(Renames{}.With("FETCH", "GET").With("GET", ""), encoded...)
		if got := string(list.Resolve([]byte("fetch"))) + "," + string(list.Resolve([]byte("get"))); got != "GET," {
			t.Errorf("later pairs override earlier ones: %q", got)
		}
	})
}
