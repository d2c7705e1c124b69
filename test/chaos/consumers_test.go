package chaos

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// comparedMax is how long a copy may differ from the data: keys expire while they are compared.
const comparedMax = 30 * time.Second

// followers is the workload of change feed consumers. They read the feed while nodes and networks
// fail, each from whichever node answers, and rebuild the round's keys from it. At the end each
// copy must equal the nodes' data.
func followers() workload {
	f := &copies{}
	return workload{name: "followers", clientsPerNode: 1, open: f.open, run: f.follow, final: f.compare, check: f.check}
}

type copies struct {
	mu    sync.Mutex
	start string // the revision before the round's first key
	list  []*copied
	wrong []string
}

// copied is the data of one consumer, and the id of the last change in it.
type copied struct {
	position string
	keys     map[string]copiedKey
	moved    copiedKey
	lost     bool // it was away for longer than history is retained
}

// copiedKey is a string, or elements by field, member or index.
type copiedKey struct {
	kind     string
	text     string
	elements map[string]string
}

// String returns what read returns for the same key.
func (k copiedKey) String() string {
	if k.elements == nil {
		return k.text
	}
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(k.elements)) {
		if value := k.elements[name]; k.kind == "list" {
			lines = append(lines, value)
		} else {
			lines = append(lines, name+" "+value)
		}
	}
	return strings.Join(lines, "\n")
}

// readBloom returns a filter as the feed shows it: its options, and then the header and the bits of
// each layer. BF.SCANDUMP returns the same parts, with all headers first.
func readBloom(ask func(args ...string) wire.Reply, key string) string {
	const countsBytes, optionsBytes, layerHeaderBytes = 12, 8, 53
	chunk := ask("BF.SCANDUMP", key, "0")
	headers := chunk.Elems[1].Text[countsBytes:]
	value, headers := headers[:optionsBytes], headers[optionsBytes:]
	for ; headers != ""; headers = headers[layerHeaderBytes:] { // the layers are small enough for one chunk each
		chunk = ask("BF.SCANDUMP", key, strconv.FormatInt(chunk.Elems[0].Int, 10))
		value += headers[:layerHeaderBytes] + chunk.Elems[1].Text
	}
	return value
}

// read is what a node has under a key.
func read(ask func(args ...string) wire.Reply, key string) string {
	var list []string
	pairs := true
	switch kind := ask("TYPE", key).Text; kind {
	case "string":
		return ask("GET", key).Text
	case "ReJSON-RL":
		return ask("JSON.GET", key).Text
	case "MBbloom--":
		return readBloom(ask, key)
	case "vectorset":
		list = readVectors(ask, key)
	case "hash":
		list = texts(ask("HGETALL", key))
	case "zset":
		list = texts(ask("ZRANGE", key, "0", "-1", "WITHSCORES"))
	case "list":
		return strings.Join(texts(ask("LRANGE", key, "0", "-1")), "\n")
	case "set":
		list, pairs = texts(ask("SMEMBERS", key)), false
	}
	var lines []string
	for len(list) > 0 {
		if pairs {
			lines, list = append(lines, list[0]+" "+list[1]), list[2:]
		} else {
			lines, list = append(lines, list[0]+" "), list[1:]
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func texts(r wire.Reply) (list []string) {
	for _, e := range r.Elems {
		list = append(list, e.Text)
	}
	return list
}

func (f *copies) open(tr *harness, h *history, c *client) {
	now := tr.retryUntilAnswered(h, c, "REVISION", []string{"REVISION"}).reply
	f.start, f.list, f.wrong = strconv.FormatInt(now.Int, 10), nil, nil
	// It is large enough to be changed by patches.
	tr.retryUntilAnswered(h, c, "BF.RESERVE", []string{"BF.RESERVE", tr.key("large-bloom"), "0.01", "20000"})
}

func (f *copies) follow(tr *harness, h *history, c *client) {
	own := &copied{position: f.start, keys: map[string]copiedKey{}}
	f.mu.Lock()
	f.list = append(f.list, own)
	f.mu.Unlock()
	for tr.running() {
		count := strconv.Itoa(1 + c.rng.IntN(100))
		r, result := c.do([]string{"XREAD", "COUNT", count, "BLOCK", "200", "STREAMS", tr.changes(), own.position})
		if own.lost = strings.HasPrefix(r.Text, "COMPACTED"); own.lost {
			result = done // a correct answer, and this client's last
		}
		h.add(op{kind: "XREAD", client: c.id, result: result, begin: tr.now(), end: tr.now()})
		switch {
		case own.lost:
			return
		case result != done || c.rng.IntN(100) == 0:
			c.close()
			c.node = tr.rig.Nodes[c.rng.IntN(voters)]
			tr.wait(queuePause)
		default:
			if own.take(r); c.rng.IntN(10) == 0 {
				c.do([]string{"BF.ADD", tr.key("large-bloom"), strconv.Itoa(c.rng.Int())})
			}
		}
	}
}

// changes returns the name of the change feed for the keys of this round.
func (tr *harness) changes() string { return "__changes+progress__:" + tr.key("*") }

func (o *copied) take(r wire.Reply) {
	if len(r.Elems) == 0 {
		return
	}
	for _, e := range r.Elems[0].Elems[1].Elems {
		o.position = e.Elems[0].Text
		fields := map[string]string{}
		var rest []string // names and values after the key
		for i := 0; i < len(e.Elems[1].Elems); i += 2 {
			name, value := e.Elems[1].Elems[i].Text, e.Elems[1].Elems[i+1].Text
			if fields[name] = value; i >= 6 {
				rest = append(rest, name, value)
			}
		}
		o.apply(fields["op"], fields["key"], fields, rest)
	}
}

func (o *copied) apply(op, key string, fields map[string]string, rest []string) {
	k := o.keys[key]
	switch op {
	case "set":
		o.keys[key] = copiedKey{text: fields["value"]}
	case "patch":
		offset, _ := strconv.Atoi(fields["offset"])
		length, _ := strconv.Atoi(fields["length"])
		value := make([]byte, length)
		copy(value, k.text)
		copy(value[offset:], fields["value"])
		o.keys[key] = copiedKey{text: string(value)}
	case "create":
		if o.keys[key] = (copiedKey{kind: fields["type"], elements: map[string]string{}}); fields["from"] != "" {
			o.keys[key] = o.moved
		}
	case "put":
		k.elements[rest[1]] = valueOf(rest[2:])
	case "remove":
		delete(k.elements, rest[1])
	case "del":
		o.moved = k
		delete(o.keys, key)
	case "attr", "progress":
	default:
		panic("no client does what leads to " + op)
	}
}

// valueOf is what an element holds, without its deadline.
func valueOf(fields []string) string {
	if len(fields) > 1 && fields[0] != "expires" {
		return fields[1]
	}
	return ""
}

// compare lets the copies read to the end of the feed, and compares them with the data. Keys may
// expire in the meantime, so it retries if there are differences.
func (f *copies) compare(tr *harness, h *history, c *client) {
	_ = process.Until(comparedMax, func() error {
		f.wrong = nil
		for _, o := range f.list {
			if err := o.catchUp(tr, c); err != nil {
				f.wrong = []string{err.Error()}
				return err
			}
		}
		f.list = slices.DeleteFunc(f.list, func(o *copied) bool { return o.lost })
		f.wrong = f.differences(tr, func(args ...string) wire.Reply { return tr.retryUntilAnswered(h, c, args[0], args).reply })
		if len(f.wrong) > 0 {
			return errors.New(f.wrong[0])
		}
		return nil
	})
	tr.Logf("%d followers have a copy", len(f.list))
}

// catchUp reads the rest of the feed. The changes that a slow consumer lacks may be compacted even
// after the last fault, since the continuous backup delays compaction.
func (o *copied) catchUp(tr *harness, c *client) error {
	for !o.lost {
		r, result := c.do([]string{"XREAD", "STREAMS", tr.changes(), o.position})
		switch {
		case strings.HasPrefix(r.Text, "COMPACTED"):
			o.lost = true
		case result != done:
			return fmt.Errorf("XREAD from %s: %s", o.position, r)
		case len(r.Elems) == 0:
			return nil
		default:
			o.take(r)
		}
	}
	return nil
}

func (f *copies) differences(tr *harness, ask func(args ...string) wire.Reply) (wrong []string) {
	there := map[string]string{}
	for _, key := range texts(ask("KEYS", tr.key("*"))) {
		there[key] = read(ask, key)
	}
	for i, o := range f.list {
		all := maps.Clone(there)
		for key := range o.keys {
			all[key] = there[key]
		}
		for _, key := range slices.Sorted(maps.Keys(all)) {
			if got := o.keys[key].String(); got != there[key] {
				wrong = append(wrong, fmt.Sprintf("copy %d has for %s\n%.300q\nwhere there is\n%.300q", i, key, got, there[key]))
			}
		}
	}
	return wrong
}

func (f *copies) check([]op) []string { return f.wrong }
