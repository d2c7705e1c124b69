package server

import (
	"bytes"
	"crypto/tls"
	"encoding/hex"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/replica/groupkey"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/simnet"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

func (n *groupNode) raftAddr() string { return n.group.OwnAddresses.RaftAddress }

// admitsStranger reports whether the Raft port confirms the end of an empty stream.
func (n *groupNode) admitsStranger(t *testing.T) bool {
	conn, err := simnet.Dial(t, n.raftAddr(), talk.Timeout)
	if err != nil {
		return false
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(talk.Timeout))
	_, _ = conn.Write(make([]byte, 5)) // TLS would wait for the rest of a shorter header
	_, err = io.ReadFull(conn, make([]byte, 2))
	return err == nil
}

// dialAsMember proves the node's own key at its Raft port, and reports whether it gets the node's
// proof. Its constants are those that the next release has to speak.
func (n *groupNode) dialAsMember(t *testing.T, peer *tls.Config) (state tls.ConnectionState, works bool) {
	if peer == nil {
		return state, n.admitsStranger(t)
	}
	config := peer.Clone()
	config.NextProtos = []string{"redoubt-raft-1"}
	conn, err := tls.Dial("tcp", n.raftAddr(), config)
	if err != nil {
		return state, false
	}
	defer conn.Close()
	state = conn.ConnectionState()
	challenge, _ := state.ExportKeyingMaterial("EXPORTER-redoubt-raft-1", nil, groupkey.ProofBytes)
	proof := make([]byte, groupkey.ProofBytes)
	_ = conn.SetDeadline(time.Now().Add(talk.Timeout))
	_, _ = conn.Write(n.replica.Key().Prove("dialer", challenge))
	_, _ = io.ReadFull(conn, proof)
	return state, bytes.Equal(proof, n.replica.Key().Prove("listener", challenge))
}

// storeKey replaces the key in the directory of a closed node. Without a key, its identity is that
// of release 0.12.0.
func (n *groupNode) storeKey(t *testing.T, key groupkey.Key) {
	t.Helper()
	path := filepath.Join(n.dir, "raft", "identity")
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Join(strings.Split(string(text), "\n")[1:4], "\n")
	changed := fmt.Sprintf("redoubt-node 2\n%s\nkey %s\n", lines, key.Encode())
	if key.State == groupkey.None {
		changed = fmt.Sprintf("redoubt-node 1\n%s\n", lines)
	}
	if err := os.WriteFile(path, []byte(changed), 0o600); err != nil {
		t.Fatal(err)
	}
}

// awaitOneKey waits until all nodes require the same key, and checks that they work together.
func awaitOneKey(t *testing.T, nodes ...*groupNode) {
	t.Helper()
	process.Eventually(t, func() error {
		for _, n := range nodes {
			if key := n.replica.Key(); key.State != groupkey.Required || key != nodes[0].replica.Key() {
				return fmt.Errorf("%s has the key %v, and the first node has %v", n.addr(), key, nodes[0].replica.Key())
			}
		}
		return nil
	})
	for _, n := range nodes {
		if n.admitsStranger(t) {
			t.Errorf("%s admits a stranger", n.raftAddr())
		}
		if err := n.writer.Await(0, []byte("INCR"), []byte("n")); err != nil {
			t.Errorf("a write at %s: %v", n.addr(), err)
		}
	}
}

// TestGroupAgreesOnOneKey starts groups in the states that crashes can leave while they get a key.
func TestGroupAgreesOnOneKey(t *testing.T) {
	t.Parallel()
	none, a, b := groupkey.Key{}, groupkey.New(groupkey.Offered), groupkey.New(groupkey.Offered)
	for name, keys := range map[string][3]groupkey.Key{
		"no key":                 {none, none, none},
		"two leaders made a key": {a, none, b},
		"all have it":            {a, a, a},
		"one requires it":        {a, a, a.In(groupkey.Required)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simnet.Run(t, func(t *testing.T) {
				nodes, closeAll := formGroup(t, 0, 0, 0)
				closeAll()
				for i, n := range nodes {
					n.storeKey(t, keys[i])
					n.options = []string{"--masterauth", "no member may need RAFT ADD"}
				}
				openAll(t, nodes)
				awaitOneKey(t, nodes...)
			})
		})
	}
}

// TestKeyWaitsForAllMembers: a member that is down may have no permission to ask for the key later.
func TestKeyWaitsForAllMembers(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		nodes, closeAll := formGroup(t, 0, 0, 0)
		closeAll()
		for _, n := range nodes {
			n.storeKey(t, groupkey.Key{})
		}
		openAll(t, nodes[:2])
		process.Await(t, "both have the offer, and miss the third", func() bool {
			key := nodes[0].replica.Key()
			return key.HasSecret() && key == nodes[1].replica.Key() && strings.Contains(nodes[0].do(t, "RAFT ALARM LIST").String(), "LOST")
		})
		nodes[0].dial(t).Contains("RAFT INFO", "offered", "The Raft port admits anybody", "removed: "+nodes[2].addr())

		joiner := startNode(t, "--join", nodes[0].addr())
		openAll(t, nodes[2:])
		awaitOneKey(t, append(nodes, joiner)...)
	})
}

// TestKeyNeedsThePermissionToJoin: a member without the key is refused and says why, until it has a
// user that may run RAFT ADD. The members' own password is not enough.
func TestKeyNeedsThePermissionToJoin(t *testing.T) {
	t.Parallel()
	nodes, _ := formGroup(t, 0, 0, 0)
	first, last, c := nodes[0], nodes[2], nodes[0].dial(t)
	c.Want("ACL SETUSER joiner on >secret +raft|hello", "OK")
	process.Await(t, "the members have a password", func() bool { return last.users.MembersKey() != "" })
	last.Close()
	last.storeKey(t, groupkey.Key{})
	log, opened := &talk.Log{}, make(chan struct{})
	last.log = log
	go func() {
		defer close(opened)
		last.open(t, "--masteruser", "joiner", "--masterauth", "secret")
	}()
	process.Await(t, "the group and the member's log say why it is refused", func() bool {
		alarms := c.Run("RAFT ALARM LIST")
		return strings.Contains(alarms, "lacks the group's key") && strings.Contains(alarms, "NOPERM") &&
			strings.Contains(log.String(), "lacks the group's key")
	})
	c.Want("ACL SETUSER joiner +raft|add", "OK")
	<-opened
	awaitOneKey(t, nodes...)
	process.Await(t, "no alarm", func() bool { return !strings.Contains(first.do(t, "RAFT ALARM LIST").String(), "KEY") })
}

// TestKeyIsNeverShown looks for the key in replies, the log, a backup, and all other files.
func TestKeyIsNeverShown(t *testing.T) {
	t.Parallel()
	log := &talk.Log{}
	first := startNodeLogging(t, log, "--loglevel", "debug")
	second := startNodeLogging(t, log, "--join", first.addr())
	awaitOneKey(t, first, second)
	digits := strings.Fields(first.replica.Key().Encode())[1]
	secret, _ := hex.DecodeString(digits)
	check := func(where string, content []byte) {
		if bytes.Contains(content, secret) || bytes.Contains(content, []byte(digits)) {
			t.Errorf("%s has the key", where)
		}
	}
	add := fmt.Sprintf("RAFT ADD %x/%s %s %s", second.replica.ID(), groupkey.NewRecipient().PublicKey(), second.raftAddr(), second.addr())
	for _, line := range []string{"INFO everything", "CONFIG GET *", "RAFT INFO", "RAFT MEMBERS", "RAFT HELLO", "ACL LIST", "SAVE", add} {
		reply := first.do(t, line)
		if reply.Err() != nil {
			t.Errorf("%s = %s", line, reply)
		}
		check(line, []byte(reply.String()))
	}
	check("the log", []byte(log.String()))
	err := filepath.WalkDir(first.dir, func(path string, entry fs.DirEntry, _ error) error {
		if entry.Type().IsRegular() && entry.Name() != "identity" && entry.Name() != "ballast" {
			content, _ := os.ReadFile(path) // the store may have deleted it
			check(path, content)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

// TestRaftPortOpensWhenNeeded: another program may use that port of a single node.
func TestRaftPortOpensWhenNeeded(t *testing.T) {
	t.Parallel()
	n := newGroupNode(t)
	taken, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(n.port+10000))
	if err != nil {
		t.Fatal(err)
	}
	if n.open(t); t.Failed() {
		return
	}
	t.Cleanup(func() { n.Close() })
	c := n.dial(t)
	c.Contains("RAFT ADD 7 127.0.0.1:1 127.0.0.1:2", "cannot open its Raft port", "address already in use")
	c.Contains("RAFT ADD 7/xyz 127.0.0.1:1 127.0.0.1:2", "ERR the public key")
	if members := c.Run("RAFT MEMBERS"); strings.Contains(members, "127.0.0.1:1\"") {
		t.Errorf("RAFT MEMBERS = %s", members)
	}
	taken.Close()
	awaitOneKey(t, n, startNode(t, "--join", n.addr()))
}
