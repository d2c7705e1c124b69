package rdb

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"reflect"
	"testing"
)

var noLimits = Limits{Version: VersionMax, Expanded: 1 << 20, Items: math.MaxUint64}

func moduleValues() []*Value {
	return []*Value{
		{Type: JSON, String: []byte(`{"a":[1,2.5,null]}`)},
		{Type: Bloom, Bloom: &BloomValue{Options: 5, Expansion: 2, Layers: []BloomLayer{
			{Capacity: 2, Items: 2, ErrorRate: 0.005, BitsPerItem: 11, Hashes: 8, Bits: []byte("12345678")},
			{Capacity: 4, Items: 1, ErrorRate: 0.0025, BitsPerItem: 12.5, Hashes: 9, Log2: 6, Bits: []byte("abcdefgh")},
		}}},
		{Type: VectorSet, VectorSet: redisVectorSetValue()},
	}
}

// Programs that do not ask for the values of modules see them as earlier releases did.
func TestModuleValuesNeedOptIn(t *testing.T) {
	for _, v := range moduleValues() {
		if got, err := DecodeWithModules(noLimits, AppendDump(nil, v)); err != nil || !reflect.DeepEqual(got, v) {
			t.Errorf("%+v became %+v, %v", v, got, err)
		}
		if _, err := Decode(AppendDump(nil, v)); !errors.Is(err, ErrModule) {
			t.Errorf("Decode of type %d: %v", v.Type, err)
		}
		var file bytes.Buffer
		w := NewWriter(&file, Version)
		if err := errors.Join(w.Key(Key{Name: []byte("k"), Value: v}), w.Close()); err != nil {
			t.Fatal(err)
		}
		for _, decodes := range []bool{false, true} {
			var got *Value
			skipped := false
			err := ReadFile(bytes.NewReader(file.Bytes()), Visitor{
				Key:           func(k Key) error { got = k.Value; return nil },
				Module:        func(int, []byte) error { skipped = true; return nil },
				DecodeModules: decodes,
			})
			if err != nil || skipped == decodes || decodes != reflect.DeepEqual(got, v) {
				t.Errorf("with DecodeModules %t: %+v, skipped %t, %v", decodes, got, skipped, err)
			}
		}
	}
}

// jsonBody returns the body of a dump with a document of some version. Its parts are in
// hexadecimal.
func jsonBody(version uint64, parts string) []byte {
	e := encoder{dst: []byte{byte(kindModule2)}}
	e.length(moduleID(nameJSON, version))
	b, _ := hex.DecodeString(parts)
	return append(append(e.dst, b...), moduleEnd)
}

func cborBody(cbor string) []byte {
	return jsonBody(jsonCBOR, fmt.Sprintf("05%02x%s", len(cbor)/2, cbor))
}

var jsonForms = []struct {
	body []byte
	want string // the text, or the error
}{
	{jsonBody(jsonTree, "02200202"+"02408005016102080207"+"024080050162"+"024040020202010210050131"), `{"a":7,"b":[null,true]}`},
	{jsonBody(jsonTextAux, "0501310200"), "1"},
	// The first are examples of RFC 8949.
	{cborBody("a26161016162820203"), `{"a":1,"b":[2,3]}`},
	{cborBody("853903e7f93e00fb3ff199999999999af4f6"), `[-1000,1.5e+00,1.1e+00,false,null]`},
	{cborBody("62225c"), `"\u0022\u005c"`},
	{cborBody("d84d44ffff0201"), "[-1,258]"},
	{cborBody("d85544cdcccc3d"), "[1e-01]"},
	{cborBody("d8544200c0"), "[-2e+00]"},
	{cborBody("da0001000042c03f"), "[1.5e+00]"},
	{cborBody("c11a514b67b0"), ErrModule.Error()},
	{cborBody("9b00000000ffffffff01"), ErrModule.Error()},
	{jsonBody(9, "050131"), ErrModule.Error()},
}

func TestFormsOfJSON(t *testing.T) {
	for _, c := range jsonForms {
		v, err := decodeBody(Version, c.body, noLimits, true)
		if err != nil {
			v = &Value{String: []byte(err.Error())}
		}
		if string(v.String) != c.want {
			t.Errorf("%x = %s, want %s", c.body, v.String, c.want)
		}
	}
}

// FuzzModuleValue checks that a value that was read can be written and read again.
func FuzzModuleValue(f *testing.F) {
	for _, c := range jsonForms {
		f.Add(c.body)
	}
	for _, v := range moduleValues() {
		dump := AppendDump(nil, v)
		f.Add(dump[:len(dump)-footerBytes])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		v, err := decodeBody(Version, body, noLimits, true)
		if err != nil || v.Type < JSON {
			return
		}
		dump := AppendPlainDump(nil, v)
		if again, err := DecodeWithModules(noLimits, dump); err != nil || !bytes.Equal(AppendPlainDump(nil, again), dump) {
			t.Fatalf("%x changed when it was written and read: %v", body, err)
		}
	})
}
