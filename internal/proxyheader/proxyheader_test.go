package proxyheader

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var lineStart = regexp.MustCompile(`^PROXY (TCP[46] |UNKNOWN)`)

// modelSkip sees all input at once.
func modelSkip(input []byte) (rest []byte, isMalformed bool) {
	if bytes.HasPrefix(input, []byte(signature)) && len(input) >= 16 {
		return input[min(len(input), 16+int(binary.BigEndian.Uint16(input[14:]))):], false
	}
	if lineStart.Match(input) {
		end := bytes.IndexByte(input[:min(len(input), 107)], '\n')
		if end >= 0 && input[end-1] == '\r' {
			return input[end+1:], false
		}
		return nil, end >= 0 || len(input) >= 107
	}
	for _, start := range []string{signature, "PROXY TCP4 ", "PROXY TCP6 ", "PROXY UNKNOWN"} {
		if strings.HasPrefix(start, string(input[:min(len(input), len(start))])) {
			return nil, false
		}
	}
	return input, false
}

// FuzzSkip compares a Skipper that gets its input in pieces with the model.
func FuzzSkip(f *testing.F) {
	unknown := func(size int) string { return "PROXY UNKNOWN" + strings.Repeat(" ", size-15) + "\r\n" }
	for _, start := range []string{"", "\r\n", signature[:11], signature + "\x20\x00\x00\x00",
		signature + "\x21\x11\x01\x02" + strings.Repeat("a", 258), signature + "\x21\x11\xff\xff",
		"P", "PROXY\r\n", "PROXY TCP5 ", "PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\n", "PROXY TCP6 ::1 ::2 1 2\r\n", "PROXY TCP4 a\n",
		unknown(15), unknown(106), unknown(107), unknown(108), unknown(15) + unknown(15)} {
		for _, size := range []byte{0, 4, 14, 255} {
			f.Add([]byte(start+"PING\r\n"), size)
		}
	}
	f.Fuzz(func(t *testing.T, input []byte, size byte) {
		var s Skipper
		var got, rest []byte
		var err error
		for piece := range slices.Chunk(input, int(size)+1) {
			if rest, err = s.Skip(piece); err != nil {
				break
			}
			got = append(got, rest...)
		}
		if want, isMalformed := modelSkip(input); !bytes.Equal(got, want) || (err != nil) != isMalformed {
			t.Errorf("got %q, %v; want %q, malformed: %v", got, err, want, isMalformed)
		}
		if len(got) > 0 && (s.Origin("192.0.2.1:1") == Direct) != (len(got) == len(input)) {
			t.Errorf("%d of %d bytes are left, and the origin is %d", len(got), len(input), s.Origin("192.0.2.1:1"))
		}
	})
}

func TestConn(t *testing.T) {
	plain, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ln := Listener(plain)
	defer ln.Close()
	read := func(input string) ([]byte, Origin, error) {
		client, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		_, port, _ := net.SplitHostPort(client.LocalAddr().String())
		io.WriteString(client, strings.ReplaceAll(input, "{port}", port))
		client.Close()
		c, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		got, err := io.ReadAll(c)
		return got, c.(*Conn).Origin(), err
	}
	for header, want := range map[string]Origin{
		"":                               Direct,
		signature + "\x21\x00\x00\x02ab": Relayed,
		signature + "\x20\x00\x00\x00":   Local,
		"PROXY UNKNOWN\r\n":              Local,
		"PROXY UNKNOWN ::1 ::2 1 2\r\n":  Local,
		"PROXY TCP6 ::1 ::2 1 2\r\n":     Relayed,

		"PROXY TCP4 127.0.0.1 127.0.0.1 1 2\r\n":                    Relayed,
		"PROXY TCP4 192.0.2.1 127.0.0.1 {port} 2\r\n":               Relayed,
		"PROXY TCP4 127.0.0.1 127.0.0.1 {port} 2\r\n":               Local,
		"PROXY TCP6 ::ffff:127.0.0.1 ::1 {port} 2\r\n":              Local,
		signature + "\x21\x11\x08\x00" + string(make([]byte, 2048)): Relayed,
	} {
		if got, origin, err := read(header + "\r\nPING"); err != nil || string(got) != "\r\nPING" || origin != want {
			t.Errorf("after %.60q: read %q, %v; origin %d, want %d", header, got, err, origin, want)
		}
	}
	if got, _, err := read("PROXY UNKNOWN\nPING\r\n"); !errors.Is(err, ErrMalformed) {
		t.Errorf("after a line without CR: read %q, %v", got, err)
	}
}
