package server

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/race"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var cacheSeeds = flag.Int("cache-seeds", 1, "number of seeds of TestCacheAgainstModel")

// cacheModel drives a cache, and has a model of the keys that should be in it.
type cacheModel struct {
	t      *testing.T
	node   *groupNode
	conn   *wire.Conn
	rnd    *rand.Rand
	policy string
	limit  int64
	serial int
	db     int
	keys   [3]map[string]cachedString
}

type cachedString struct {
	value  string
	hasTTL bool
}

// The events of a cache's life come in random order. After each of them:
//
//   - keys were evicted only if the live ones alone fill the cache;
//   - the data with its history is within the limit, and so is a store that was just opened;
//   - all other keys have their values and deadlines, in memory.
func TestCacheAgainstModel(t *testing.T) {
	race.SkipSlow(t)
	t.Parallel()
	policies := []string{"allkeys-lru", "allkeys-random", "allkeys-lfu", "allkeys-adaptive", "allkeys-lrm"}
	for seed := range *cacheSeeds {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			m := &cacheModel{t: t, node: newGroupNode(t), rnd: rand.New(rand.NewPCG(uint64(seed), 1)), limit: 2 << 20,
				policy: policies[seed%len(policies)], keys: [3]map[string]cachedString{{}, {}, {}}}
			m.open()
			defer func() { m.node.Close() }()
			events := map[string]func(){
				"fill": m.fill, "expire keys": m.expireKeys, "expire fields": m.expireFields, "flush": m.flush,
				"delete by prefix": m.deletePrefix, "change the limit": m.changeLimit, "restart": m.restart, "snapshot": m.snapshot,
			}
			names := slices.Concat(slices.Sorted(maps.Keys(events)), slices.Repeat([]string{"fill"}, 5))
			m.rnd.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
			for _, name := range slices.Concat([]string{"fill", "fill"}, names) {
				m.selectDB(m.rnd.IntN(len(m.keys)))
				t.Log(name, "in database", m.db)
				events[name]()
				m.check()
			}
		})
	}
}

func (m *cacheModel) open() {
	m.node.open(m.t, "--maxmemory", fmt.Sprint(m.limit), "--maxmemory-policy", m.policy, "--large-request-changes", "100")
	m.node.maintenance.activeExpireOn.Store(false) // as if it could not keep up
	m.conn = wire.MustDial(m.t, m.node.addr())
}

// pipeline sends commands whose arguments have no spaces, and fails at any error.
func (m *cacheModel) pipeline(lines ...string) (replies []wire.Reply) {
	m.t.Helper()
	m.conn.Deadline(time.Now().Add(time.Minute))
	for _, line := range lines {
		m.conn.Append(strings.Fields(line)...)
	}
	flushErr := m.conn.Flush()
	for _, line := range lines {
		reply, err := m.conn.Read()
		if err := errors.Join(flushErr, err, reply.Err()); err != nil {
			m.t.Fatalf("%.60s: %v", line, err)
		}
		replies = append(replies, reply)
	}
	return replies
}

func (m *cacheModel) selectDB(db int) {
	m.db = db
	m.pipeline(fmt.Sprint("SELECT ", db))
}

// write makes new keys of one random shape, for a percentage of the limit. Deadlines of a
// millisecond have passed after each pipeline.
func (m *cacheModel) write(percent int64, commands func(key, value string) []string) {
	nameLen, valueLen := 8<<m.rnd.IntN(6), 8<<m.rnd.IntN(9)
	for range percent / 2 {
		var lines []string
		for range m.limit / 50 / int64(nameLen+valueLen+100) {
			m.serial++
			key := fmt.Sprintf("%d:%0*d", m.serial%2, nameLen, m.serial)
			lines = append(lines, commands(key, fmt.Sprintf("%0*d", valueLen, m.serial))...)
		}
		m.pipeline(lines...)
		for written := m.node.machine.LogTime(); m.node.clock.Estimate() <= written; {
			m.pipeline("PING")
		}
		if _, data := m.node.memory.used(); data.Size() > m.limit*115/100 {
			m.t.Fatalf("under a limit of %d bytes the data is %+v", m.limit, data)
		}
	}
}

func (m *cacheModel) fill() {
	m.write(40, func(key, value string) []string {
		m.keys[m.db][key] = cachedString{value, m.serial%3 > 0}
		return []string{"SET " + key + " " + value + strings.Repeat(" EX 9999", min(m.serial%3, 1))}
	})
}

func (m *cacheModel) expireKeys() {
	m.write(100, func(key, value string) []string { return []string{"SET " + key + " " + value + " PX 1"} })
}

// expireFields makes hashes that expire as a whole, and some that keep a small field.
func (m *cacheModel) expireFields() {
	large := strings.Repeat("x", int(m.limit/60))
	for i := range 60 {
		key := fmt.Sprint("hash", i)
		m.pipeline("HSET "+key+" large "+large+strings.Repeat(" small 1", i%2), "HPEXPIRE "+key+" 1 FIELDS 1 large")
		for m.pipeline("HEXISTS " + key + " large")[0].Int == 1 {
			continue
		}
	}
	m.pipeline("DELPREFIX hash")
}

func (m *cacheModel) flush() {
	m.pipeline("FLUSHDB")
	clear(m.keys[m.db])
}

func (m *cacheModel) deletePrefix() {
	before := len(m.keys[m.db])
	maps.DeleteFunc(m.keys[m.db], func(key string, _ cachedString) bool { return key[0] == '1' })
	if got, want := m.pipeline("DELPREFIX 1:")[0].Int, before-len(m.keys[m.db]); got != int64(want) {
		m.t.Errorf("DELPREFIX = %d, want %d", got, want)
	}
}

func (m *cacheModel) changeLimit() {
	m.limit = m.limit * []int64{2, 3, 5}[m.rnd.IntN(3)] / 4
	m.pipeline(fmt.Sprint("CONFIG SET maxmemory ", m.limit))
}

func (m *cacheModel) restart() {
	m.node.Close()
	m.open()
	process.Await(m.t, "the values are in memory again", func() bool {
		_, data := m.node.memory.used()
		return data.ColdBytes <= data.HistoryBytes
	})
}

func (m *cacheModel) snapshot() {
	_, want := m.node.memory.used()
	other := sm.New(sm.Options{CommandTable: command.NewTable(command.Families()...)})
	_, openErr := other.Open(m.t.TempDir())
	source, err := m.node.machine.Prepare()
	if err := errors.Join(openErr, err); err != nil {
		m.t.Fatal(err)
	}
	defer other.Close()
	var stream bytes.Buffer
	if err := errors.Join(source.WriteTo(&stream, nil), source.Close(), other.Recover(&stream, nil)); err != nil {
		m.t.Fatal(err)
	}
	live := func(d mvcc.DataMemory) int64 { return d.Size() - d.HistoryBytes }
	got := other.Space().Store.DataMemory()
	if got.Size() > m.limit*102/100 || max(live(got)-live(want), live(want)-live(got)) > m.limit/50 {
		m.t.Errorf("a snapshot of %+v has %+v", want, got)
	}
}

func (m *cacheModel) check() {
	process.Await(m.t, "the data is within the limit", func() bool {
		m.pipeline("SET last 1", "DEL last") // the newest revision cannot be freed
		_, data := m.node.memory.used()
		return data.Size() <= m.limit && m.node.maintenance.pendingProposals.Load() == 0
	})
	for done := !m.node.machine.BeginDefragment(1); !done; {
		_, done = m.node.machine.Defragment(100)
	}
	var liveBytes, evicted int64
	for db, keys := range m.keys {
		m.selectDB(db)
		names, volatile := slices.Collect(maps.Keys(keys)), 0
		for i, got := range m.pipeline("MGET none " + strings.Join(names, " "))[0].Elems[1:] {
			switch want := keys[names[i]]; got.Text {
			case "":
				evicted++
				delete(keys, names[i])
			case want.value:
				liveBytes += int64(100 + len(names[i]) + len(want.value)*9/8)
				if want.hasTTL {
					volatile++
				}
			default:
				m.t.Fatalf("%s is %q, want %q", names[i], got.Text, want.value)
			}
		}
		if got := m.pipeline("DBSIZE")[0].Int; got != int64(len(keys)) {
			m.t.Fatalf("database %d has %d keys, want %d", db, got, len(keys))
		}
		m.checkDeadlines(volatile)
	}
	if evicted > 0 && liveBytes < m.limit*88/100 {
		m.t.Fatalf("%d keys were evicted, and the others take only about %d of %d bytes", evicted, liveBytes, m.limit)
	}
}

// checkDeadlines checks that the keys with a TTL will be found when it has passed.
func (m *cacheModel) checkDeadlines(want int) {
	m.node.machine.RLock()
	defer m.node.machine.RUnlock()
	for _, due := range m.node.machine.Space().Due(1<<60, 1<<30) {
		for _, key := range due.Keys {
			if int(due.DB) == m.db && m.keys[m.db][string(key)].hasTTL {
				want--
			}
		}
	}
	if want != 0 {
		m.t.Fatalf("%d keys of database %d will not expire", want, m.db)
	}
}

// Of data that exceeds memory, the values that were read last return to it after a restart.
func TestValuesInUseReturnAfterRestart(t *testing.T) {
	t.Parallel()
	n, value := newGroupNode(t), strings.Repeat("v", 20<<10)
	options := []string{"--maxmemory", "4mb", "--max-data-size", "100mb", "--maxmemory-policy", "allkeys-lru"}
	n.open(t, options...)
	defer func() { n.Close() }()
	m := &cacheModel{t: t, conn: wire.MustDial(t, n.addr())}
	dump := m.pipeline("SET k "+value, "DUMP k")[1].Text
	for i := range 400 {
		m.conn.Append("RESTORE", fmt.Sprint("k", i), "0", dump, "IDLETIME", fmt.Sprint(1000*min(i%10, 1)))
	}
	m.pipeline()
	process.Await(t, "all keys are written", func() bool { return n.do(t, "DBSIZE").Int == 401 })
	n.Close()
	n.open(t, options...)
	process.Await(t, "most values in use are in memory", func() bool {
		n.machine.RLock()
		defer n.machine.RUnlock()
		cold := 0
		for i := 0; i < 400; i += 10 {
			if it, _ := n.machine.Space().Store.View().Lookup(1, fmt.Append(nil, "k", i)); it.ValueOnDisk {
				cold++
			}
		}
		return cold < 10
	})
}

func TestDeletionsReadNoValues(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--large-request-changes", "3")
	c := n.dial(t)
	for _, line := range []string{"DELPREFIX flood:", `EVAL "return redis.call('DELPREFIX', 'flood:')" 0`} {
		writeFlood(t, n.addr(), 500, 200*500)
		if n.memory.offload(1<<30) == 0 {
			t.Fatal("no value is on disk only")
		}
		c.Want(line, "(integer) 200")
		if reads := n.admin.MemoryReport().DiskReads; reads != 0 {
			t.Errorf("%s has read %d values", line, reads)
		}
	}
}
