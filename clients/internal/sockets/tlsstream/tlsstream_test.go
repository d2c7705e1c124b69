package tlsstream

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/certs"
)

func configs(t testing.TB) (server, client *tls.Config) {
	authority := certs.NewAuthority(t)
	return &tls.Config{Certificates: []tls.Certificate{authority.Issue(t, "127.0.0.1").Pair}},
		&tls.Config{RootCAs: authority.Pool, ServerName: "localhost", ClientSessionCache: tls.NewLRUClientSessionCache(1)}
}

// echo serves one connection, and reads it in pieces of random sizes.
func echo(c net.Conn, s *Stream, random *rand.Rand) error {
	isEstablished, buf := false, make([]byte, 1<<16)
	for {
		n, err := c.Read(buf[:1<<random.IntN(17)])
		if err != nil {
			return errors.New("no close_notify")
		}
		input, output := buf[:n], []byte(nil)
		if !isEstablished {
			output, input, isEstablished, err = s.Handshake(input)
		}
		if isEstablished {
			var plaintext, answer []byte
			plaintext, answer, err = s.Decrypt(nil, input)
			output = s.Encrypt(append(output, answer...), plaintext)
		}
		if errors.Is(err, io.EOF) {
			_, err = c.Write(append(output, s.CloseNotify()...))
			return err
		}
		if _, writeErr := c.Write(output); err != nil || writeErr != nil {
			return errors.Join(err, writeErr)
		}
	}
}

func TestInputInAnyPieces(t *testing.T) {
	server, client := configs(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	for seed := range uint64(20) {
		random, served := rand.New(rand.NewPCG(seed, 0)), make(chan error, 1)
		sent := make([]byte, random.IntN(100_000))
		for i := range sent {
			sent[i] = byte(random.Uint32())
		}
		go func() {
			c, err := listener.Accept()
			if err == nil {
				defer c.Close()
				err = echo(c, New(server), random)
			}
			served <- err
		}()
		client.MaxVersion = []uint16{tls.VersionTLS12, tls.VersionTLS13}[seed/10]
		c, err := tls.Dial("tcp", listener.Addr().String(), client)
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			_, _ = c.Write(sent)
			_ = c.CloseWrite()
		}()
		got, err := io.ReadAll(c)
		if err = errors.Join(err, <-served); err != nil || !bytes.Equal(got, sent) || c.ConnectionState().DidResume != (seed%10 > 0) {
			t.Errorf("seed %d: %d of %d bytes came back; resumed: %t; %v", seed, len(got), len(sent), c.ConnectionState().DidResume, err)
		}
		c.Close()
	}
}

func FuzzHandshake(f *testing.F) {
	server, _ := configs(f)
	f.Add([]byte("PING\r\n"), []byte{})
	f.Add([]byte{22, 3, 1, 0, 9, 1}, []byte{0, 0, 5, 3, 3, 0, 0, 0})
	f.Add([]byte{22, 3, 1}, []byte{1})
	f.Fuzz(func(t *testing.T, first, second []byte) {
		s := New(server)
		_, _, done, err := s.Handshake(first)
		if err == nil && !done {
			_, _, done, _ = s.Handshake(second)
		}
		if s.Abort(); done || s.handshakeErr == nil {
			t.Errorf("done: %t; the handshake has ended with %v", done, s.handshakeErr)
		}
	})
}
