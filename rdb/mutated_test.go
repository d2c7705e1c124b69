package rdb

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// payloads are small values in every encoding that Redis 7.0 reads.
func payloads(seed uint64) [][]byte {
	var out [][]byte
	r := rand.New(rand.NewPCG(seed, 7))
	for _, typ := range types {
		v := random(r, typ.typ)
		for plain := AppendDump(nil, v); len(plain) > 1500; plain = AppendDump(nil, v) {
			v = random(r, typ.typ)
		}
		dump := AppendDump(nil, v)
		out = append(out, dump[:len(dump)-footerBytes])
		var kinds []encodingByte
		switch typ.typ {
		case List:
			kinds = []encodingByte{kindList, kindListZiplist, kindQuicklist, kindQuicklist2}
		case Hash:
			kinds = []encodingByte{kindHashZiplist, kindZipmap}
		case ZSet:
			kinds = []encodingByte{kindZSet, kindZSetZiplist}
		}
		for _, k := range kinds {
			out = append(out, body(v, k))
		}
	}
	return out
}

// mutate changes some bytes and keeps much of the value intact.
func mutate(r *rand.Rand, b []byte) []byte {
	b = bytes.Clone(b)
	for range 1 + r.IntN(3) {
		at := 1 + r.IntN(max(1, len(b)-1))
		if r.IntN(2) == 0 {
			at = 1 + r.IntN(min(len(b)-1, 40)) // where the lengths are
		}
		switch r.IntN(5) {
		case 0:
			b[at] ^= 1 << r.IntN(8)
		case 1:
			b[at] += byte(r.IntN(5) - 2)
		case 2:
			b[at] = byte(r.IntN(256))
		case 3:
			b[at] = []byte{0, 0xff, 0xfe, 0x7f, 0x80, 0xc0, 0xf0}[r.IntN(7)]
		default:
			if len(b) > 4 {
				from := 1 + r.IntN(len(b)-2)
				copy(b[at:], b[from:min(len(b), from+1+r.IntN(8))])
			}
		}
	}
	return b
}

// stricter lists errors in payloads that Redis accepts. It never writes such payloads.
var stricter = []string{
	"is not a number",                       // Redis reads the beginning of the score, or 0
	"bytes come after the value",            // it does not look
	"where a length should be",              // Redis reads the encoding's number
	"no length begins with",                 // Redis reads the largest number
	"bytes are wanted where there are",      // Redis reads on into the footer
	"compressed data",                       // of an empty string, for which Redis cannot tell failure from success
	"an item of a listpack has two lengths", // Redis reads a long one on into its item
	"do not ascend",                         // Redis does not check the order of entries
	"is behind its last ID",                 // likewise
	"a stream of",                           // Redis does not count the entries
	"items says that it has",                // nor the items of a listpack in a stream
	"have as many entries as it says",       // nor the deleted entries
}

// TestMutatedAgainstRedis changes payloads and gives them to Redis, which checks them as thoroughly
// as it can. We must refuse every payload that Redis refuses, and read the same value from one that
// both accept.
func TestMutatedAgainstRedis(t *testing.T) {
	server := startRedis(t)
	server.do("CONFIG", "SET", "sanitize-dump-payload", "yes")
	rounds := 100
	if testing.Short() {
		rounds = 40
	}
	for seed := range uint64(rounds) {
		r := rand.New(rand.NewPCG(seed, 8))
		for i, original := range payloads(seed) {
			changed := mutate(r, original)
			payload := sealed(9, changed)
			ours, err := Decode(payload)
			theirs := server.try("RESTORE", "k", "0", string(payload), "REPLACE")
			switch {
			case theirs != "OK" && err == nil:
				t.Fatalf("seed %d, %d: %s is taken as %s, but redis says %s", seed, i, shown(payload), plain(ours, true), theirs)
			case theirs == "OK" && err != nil:
				known := func(why string) bool { return strings.Contains(err.Error(), why) }
				if !slices.ContainsFunc(stricter, known) {
					t.Errorf("seed %d, %d: redis takes %s, but we say %v", seed, i, shown(payload), err)
				}
			case err == nil:
				got, err := Decode([]byte(server.do("DUMP", "k")))
				if err != nil || !same(got, ours, false) {
					t.Fatalf("seed %d, %d: %s is taken as\n%s, but redis has %v\n%s",
						seed, i, shown(payload), plain(ours, true), err, plain(got, true))
				}
			}
		}
	}
}
