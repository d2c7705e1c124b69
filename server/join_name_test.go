package server

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"strconv"
	"sync"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// TestJoinByNameOfSeveralMachines: the name's first address is a frozen process, which accepts
// connections and never answers. The second is the joining node itself.
func TestJoinByNameOfSeveralMachines(t *testing.T) {
	member, joiner := newGroupNode(t), newGroupNode(t)
	port := strconv.Itoa(member.port)
	frozen, err := net.Listen("tcp", "127.0.0.2:"+port)
	if err != nil {
		t.Skip("this system has only one loopback address:", err)
	}
	defer frozen.Close()
	resolveAllTo(t, 2, 3, 1)
	member.open(t)
	defer member.Close()
	joiner.port = member.port
	var opening sync.WaitGroup
	opening.Go(func() {
		joiner.open(t, "--bind", "127.0.0.3", "--raft-bind", "127.0.0.3", "--join", "cache.test:"+port)
	})
	process.Await(t, "two voters", func() bool { return len(member.replica.Membership().Voters) == 2 })
	opening.Wait()
	joiner.Close()
}

// resolveAllTo gives every name the addresses 127.0.0.N. The test must not be parallel.
func resolveAllTo(t *testing.T, hosts ...byte) {
	answer := func(c net.Conn) {
		defer c.Close()
		var size uint16
		binary.Read(c, binary.BigEndian, &size)
		query := make([]byte, size)
		if _, err := io.ReadFull(c, query); err != nil {
			return
		}
		const headerBytes, typeA = 12, 1
		end := headerBytes + bytes.IndexByte(query[headerBytes:], 0) + 5 // after the name, the type and the class
		reply := append([]byte{query[0], query[1], 0x81, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, query[headerBytes:end]...)
		for _, host := range hosts {
			if query[end-3] == typeA {
				reply = append(reply, 0xc0, headerBytes, 0, typeA, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, host)
				reply[7]++
			}
		}
		c.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(reply))), reply...))
	}
	before := net.DefaultResolver
	t.Cleanup(func() { net.DefaultResolver = before })
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		go answer(ours)
		return theirs, nil
	}}
}
