package client

import (
	"bufio"
	"errors"
	"strings"
	"testing"
)

func TestRepliesAreBounded(t *testing.T) {
	for name, c := range map[string]struct {
		text     string
		replyMax int
		want     error
	}{
		"the longest line":   {"+" + strings.Repeat("x", lineMax-3) + "\r\n", 0, nil},
		"a longer line":      {"+" + strings.Repeat("x", lineMax-2) + "\r\n", 0, ErrReply},
		"a line without end": {"-" + strings.Repeat("x", 2*lineMax), 0, ErrReply},
		"a long string":      {"$1000\r\n", 1000, ErrReply},
		"many strings":       {"*9\r\n" + strings.Repeat("$500\r\n"+strings.Repeat("x", 500)+"\r\n", 2), 1000, ErrReply},
		"many arrays":        {"*999\r\n" + strings.Repeat("*0\r\n", 99), 1000, ErrReply},
	} {
		conn := Conn{in: bufio.NewReader(strings.NewReader(c.text)), replyBytesMax: c.replyMax}
		if _, err := conn.Receive(); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}
