package raftmsg

import (
	"bytes"
	"encoding/hex"
	"os"
	"reflect"
	"strings"
	"testing"
)

// released returns bytes that the encoders of a test build of 0.4.0 wrote, by name.
func released(t testing.TB) map[string][]byte {
	text, err := os.ReadFile("testdata/release-0.4.0.txt")
	if err != nil {
		t.Fatal(err)
	}
	all := map[string][]byte{}
	for line := range strings.Lines(string(text)) {
		name, digits, _ := strings.Cut(strings.TrimSpace(line), " ")
		if all[name], err = hex.DecodeString(digits); err != nil {
			t.Fatal(err)
		}
	}
	return all
}

func TestMessagesOfARelease(t *testing.T) {
	const from = 1<<52 + 5
	all := released(t)
	for name, want := range map[string]Message{
		"append": {Type: Append, Term: 3, LogTerm: 2, Index: 6, Commit: 5, Entries: []Entry{
			{Term: 3, Index: 7}, {3, 8, CommandData(1<<63+1, 300, []byte("set")), nil},
			{3, 9, EntryData(EntryChange, 9, 0, all["change"]), nil},
		}},
		"rejection":         {Type: AppendResp, Term: 3, Index: 6, Reject: true, Hint: 4},
		"heartbeat":         {Type: Heartbeat, Term: 3, Commit: 5, MayDefer: true, Hint: 11, HintHigh: 12},
		"stale-term":        {Type: StaleTerm, Term: 4, Recovering: true},
		"vote":              {Type: Vote, Term: 4, LogTerm: 3, Index: 9, Hint: from, ChecksLostTerm: true},
		"pre-vote-response": {Type: PreVoteResp, Term: 4, LostTerm: 3, Recovering: true, Resumes: true},
		"ping":              {Type: Ping, Payload: []byte("payload")},
	} {
		want.To, want.From = 2, from
		if got, group, err := DecodeBatch(nil, all[name]); err != nil || group != 77 || !reflect.DeepEqual(got, []Message{want}) {
			t.Errorf("%s = %+v of group %d, %v; want %+v", name, got, group, err, want)
		}
		// The release adds an empty snapshot and its address. All other fields have the same bytes.
		ours, theirs := fieldReader{rest: AppendBatch(nil, 77, []Message{want})}, fieldReader{rest: all[name]}
		ours.next()
		theirs.next()
		if got, want := ours.bytes, withoutField(theirs.bytes, 12); !bytes.Equal(got, want) {
			t.Errorf("%s is encoded as\n%x, want\n%x", name, got, want)
		}
	}
}

func withoutField(b []byte, number int) (rest []byte) {
	for r := (fieldReader{rest: b}); r.next(); b = r.rest {
		if int(r.number) != number {
			rest = append(rest, b[:len(b)-len(r.rest)]...)
		}
	}
	return rest
}

func TestRecordsOfARelease(t *testing.T) {
	all := released(t)
	change := Change{BaseIndex: 4, Kind: AddLearner, Node: 258}
	if got, err := DecodeChange(all["change"]); err != nil || got != change || !bytes.Equal(change.Encode(), all["change"]) {
		t.Errorf("change = %+v, %v, and is encoded as %x", got, err, change.Encode())
	}
	if got := EncodeBootstrap(258, false); !bytes.Equal(got, all["bootstrap"]) {
		t.Errorf("bootstrap = %x, want %x", got, all["bootstrap"])
	}
	s := Snapshot{Index: 20, Term: 3, MachineIndex: 19, Members: Membership{9, []uint64{1, 2}, []uint64{258}, []uint64{3}}}
	for _, b := range [][]byte{all["snapshot"], s.Encode()} {
		if got, err := DecodeSnapshot(b); err != nil || !reflect.DeepEqual(got, s) {
			t.Errorf("snapshot = %+v, %v, want %+v", got, err, s)
		}
	}
	s.HasFile = true
	chunk := Chunk{To: 2, From: 1, Number: 2, IsLast: true, Snapshot: s, Data: []byte("data")}
	for _, b := range [][]byte{all["chunk"], AppendChunk(nil, 77, &chunk)} {
		if got, group, err := DecodeChunk(b); err != nil || group != 77 || !reflect.DeepEqual(got, chunk) {
			t.Errorf("chunk = %+v of group %d, %v, want %+v", got, group, err, chunk)
		}
	}
}

// FuzzDecoders gives the same bytes to every decoder. What one accepts must survive another round.
func FuzzDecoders(f *testing.F) {
	for _, b := range released(f) {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		same := func(what string, first, again any, err error) {
			if err != nil || !reflect.DeepEqual(first, again) {
				t.Errorf("%s %+v becomes %+v, %v", what, first, again, err)
			}
		}
		if messages, group, err := DecodeBatch(nil, b); err == nil {
			encoded, size := AppendBatch(nil, group, messages), messageOverhead
			again, _, err := DecodeBatch(nil, encoded)
			same("batch", encoded, AppendBatch(nil, group, again), err)
			for i := range messages {
				size += messages[i].SizeMax()
			}
			if len(encoded) > size {
				t.Errorf("a batch has %d bytes, and %d at most", len(encoded), size)
			}
		}
		if c, group, err := DecodeChunk(b); err == nil {
			again, _, err := DecodeChunk(AppendChunk(nil, group, &c))
			same("chunk's snapshot", c.Snapshot, again.Snapshot, err)
		}
		if s, err := DecodeSnapshot(b); err == nil {
			again, err := DecodeSnapshot(s.Encode())
			same("snapshot", s, again, err)
		}
		if c, err := DecodeChange(b); err == nil {
			again, err := DecodeChange(c.Encode())
			same("change", c, again, err)
		}
	})
}

// TestChangesAreDecided applies one log of changes. Members of all versions must reach the same
// membership.
func TestChangesAreDecided(t *testing.T) {
	var m Membership
	for i, step := range []struct {
		what     string
		kind     ChangeKind
		node     uint64
		isStale  bool
		accepted bool
	}{
		{"the first voter", AddVoter, 5, false, true},
		{"the last voter is removed", Remove, 5, false, false},
		{"a learner", AddLearner, 3, false, true},
		{"the same again", AddLearner, 3, false, false},
		{"a promotion that did not see the last change", AddVoter, 3, true, false},
		{"a promotion", AddVoter, 3, false, true},
		{"the same again", AddVoter, 3, false, false},
		{"a voter as a learner", AddLearner, 3, false, false},
		{"another learner", AddLearner, 4, false, true},
		{"a removal", Remove, 5, false, true},
		{"a removed node as a learner", AddLearner, 5, false, false},
		{"a removed node as a voter", AddVoter, 5, false, false},
		{"a stranger is removed", Remove, 1, false, true},
	} {
		c := Change{BaseIndex: m.ChangeIndex, Kind: step.kind, Node: step.node, Initial: i == 0}
		if step.isStale {
			c.BaseIndex--
		}
		if got := m.Apply(c, uint64(i+1)); got != step.accepted {
			t.Errorf("%s: accepted %v", step.what, got)
		}
	}
	if want := (Membership{13, []uint64{3}, []uint64{4}, []uint64{1, 5}}); !reflect.DeepEqual(m, want) {
		t.Errorf("membership = %+v, want %+v", m, want)
	}
}

func TestEntriesWithNumbersOfEachLength(t *testing.T) {
	for bits := range 64 {
		for _, n := range []uint64{1<<bits - 1, 1 << bits} {
			e := Entry{Term: n, Index: n, Data: CommandData(n, n, []byte("set"))}
			b := e.appendWire(nil, nil)
			if got, err := (Decoder{}).decodeEntry(b); err != nil || !reflect.DeepEqual(got, e) || len(b) != e.wireSize() {
				t.Errorf("%+v becomes %+v, %v, in %d bytes instead of %d", e, got, err, len(b), e.wireSize())
			}
			if isFixed := b[0]&tagFixed != 0; isFixed != (n >= 1<<49) {
				t.Errorf("%d has the tag %x", n, b[0])
			}
		}
	}
	for tag := range byte(tagFixed) {
		if _, err := (Decoder{}).decodeEntry([]byte{tag | tagFixed, 9: tagEnd}); (err == nil) != (tag < tagBody) {
			t.Errorf("a fixed number with the tag %d: %v", tag, err)
		}
	}
}

func TestCommandWithoutABodyIsInvalid(t *testing.T) {
	e := Entry{Data: EntryData(EntryCommand, 1, 1, nil)}
	if _, ok := e.Command(); ok || e.Valid() {
		t.Error("it is accepted")
	}
}

func TestImpossibleSnapshotsAreRefused(t *testing.T) {
	for _, c := range []struct {
		machineIndex uint64
		learner      uint64
		want         error
	}{{20, 1<<63 - 1, nil}, {21, 3, ErrMalformed}, {20, 1, ErrMalformed}, {20, 1 << 63, ErrMalformed}} {
		members := Membership{Voters: []uint64{1, 2}, Learners: []uint64{c.learner}}
		chunk := Chunk{Snapshot: Snapshot{Index: 20, Term: 3, MachineIndex: c.machineIndex, Members: members}}
		if _, _, err := DecodeChunk(AppendChunk(nil, 1, &chunk)); err != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
