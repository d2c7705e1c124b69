package proxyheader

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

// FuzzSkip compares a Skipper that gets its input in pieces with a model that sees all of it.
func FuzzSkip(f *testing.F) {
	for _, start := range []string{"", "\r\n", signature[:11], signature + "\x20\x00\x00\x00",
		signature + "\x21\x11\x01\x02" + strings.Repeat("a", 258), signature + "\x21\x11\xff\xff"} {
		for _, size := range []byte{0, 4, 14, 255} {
			f.Add([]byte(start+"PING\r\n"), size)
		}
	}
	f.Fuzz(func(t *testing.T, input []byte, size byte) {
		want, found := input, false
		if strings.HasPrefix(signature, string(input[:min(len(input), len(signature))])) {
			if want, found = nil, len(input) >= 16; found {
				want = input[min(len(input), 16+int(binary.BigEndian.Uint16(input[14:]))):]
			}
		}
		var s Skipper
		var got []byte
		for piece := range slices.Chunk(input, int(size)+1) {
			got = append(got, s.Skip(piece)...)
		}
		if !bytes.Equal(got, want) || s.Found() != found {
			t.Errorf("got %q, %v; want %q, %v", got, s.Found(), want, found)
		}
	})
}

func TestConn(t *testing.T) {
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	for _, header := range []string{"", signature + "\x21\x00\x00\x02ab"} {
		client, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		io.WriteString(client, header+"\r\nPING")
		client.Close()
		c := &Conn{Found: &atomic.Bool{}}
		if c.TCPConn, err = ln.AcceptTCP(); err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(c); err != nil || string(got) != "\r\nPING" || c.Found.Load() != (header != "") {
			t.Errorf("after %q: read %q, %v; found: %v", header, got, err, c.Found.Load())
		}
		c.Close()
	}
}
