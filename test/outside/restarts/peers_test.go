package restarts

import (
	"encoding/xml"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

const (
	// peerOutage is how long a Redis or a bucket is off or frozen.
	peerOutage = 15 * time.Second
	// peerRecoveryMax is how long after its return the data must flow again.
	peerRecoveryMax = 30 * time.Second
)

// TestPeerCampaign inflicts the silent faults on the servers that a member connects to.
func TestPeerCampaign(t *testing.T) {
	if *rounds == 0 {
		t.Skip("it takes minutes and needs root: make restarts")
	}
	isChosen := regexp.MustCompile(*only).MatchString
	if isChosen("shard") {
		t.Run("shard", testSilentShard)
	}
	for name, connect := range map[string]func(*testing.T, *machine) (start func(), progress func() string){
		"source": followRedis, "bucket": backUpToBucket,
	} {
		for _, kind := range []string{powerLoss, reboot, frozen} {
			if !isChosen(name) {
				continue
			}
			t.Run(name+"/"+kind, func(t *testing.T) {
				t.Parallel()
				m := separateMachines(t)[0]
				start, progress := connect(t, m)
				awaitProgress := func(timeout time.Duration) time.Duration {
					began, before := time.Now(), progress()
					check(t, process.Until(timeout, func() error {
						if progress() == before {
							return fmt.Errorf("nothing has arrived for %s", timeout)
						}
						return nil
					}))
					return time.Since(began)
				}
				awaitProgress(time.Minute)
				awaitProgress(time.Minute)
				(&deployment{t: t}).inflict(kind, m, start, func() {
					if kind != reboot {
						pass(peerOutage)
					}
				})
				// The first progress may be what was in flight.
				took := awaitProgress(peerRecoveryMax) + awaitProgress(peerRecoveryMax)
				t.Logf("the data flow again %.1f s after the server is back", took.Seconds())
			})
		}
	}
}

// startNodeNear starts a single node in the test's own namespace, at an address that m reaches.
func startNodeNear(t *testing.T, m *machine, options string) *machine {
	node := &machine{host: m.hostAt(254), port: process.MustPort(t), dir: t.TempDir()}
	command := fmt.Sprintf("%s --protected-mode no --bind %s --raft-bind %[2]s %s", process.Command(*program), node.host, options)
	check(t, node.launch(t, command).WaitReady(time.Minute))
	return node
}

// testSilentShard connects clients without timeouts to a first shard. Their keys, and the
// publisher, are in a second one.
func testSilentShard(t *testing.T) {
	d := &deployment{t: t, isCache: true, isShard: true, machines: separateMachines(t)}
	d.startServers()
	first := startNodeNear(t, d.machines[0], "--cross-shard split --client-scope group")
	leader := d.awaitLeader(nil)
	check(t, first.ask(first.port, "RAFT SHARD ADD "+leader.address(leader.port)).Err())
	check(t, first.ask(first.port, "RAFT SHARD MOVE 0-16000 "+leader.address(leader.port)).Err())
	process.Await(t, "the slots have moved", func() bool {
		return strings.Contains(first.ask(first.port, "RAFT SHARD LIST").String(), "16001-16383")
	})
	d.addClients(goLibraries()[:1], viaShard, []string{first.address(first.port)})
	d.startFeeding()
	for _, f := range silentFaults {
		if overdue := d.measureSilentFault(f); len(overdue) > 0 {
			t.Errorf("%s: these were not served again in time: %v", f.title(), overdue)
		}
	}
}

// followRedis makes a node replicate a redis-server on m, which gets a write ten times a second.
func followRedis(t *testing.T, m *machine) (start func(), progress func() string) {
	start = func() {
		check(t, m.launch(t, process.Redis+" --repl-diskless-sync-delay 0 --protected-mode no --bind "+m.host).WaitReady(time.Minute))
	}
	start()
	node := startNodeNear(t, m, fmt.Sprintf("--replicaof %s %d", m.host, m.port))
	source := &deployment{clients: []*client{{role: worker}}}
	every(t, 100*time.Millisecond, func() { source.feed(m) })
	var length int64
	return start, func() string {
		length = max(length, node.ask(node.port, "LLEN "+source.clients[0].key()).Int)
		return strconv.FormatInt(length, 10)
	}
}

// backUpToBucket makes a node upload its changes to a bucket whose gateway is on m.
func backUpToBucket(t *testing.T, m *machine) (start func(), progress func() string) {
	ln, err := net.Listen("tcp", m.hostAt(254)+":0")
	check(t, err)
	b := &fakeS3{objects: map[string][]byte{}}
	server := &http.Server{Handler: b}
	go server.Serve(ln)
	t.Cleanup(func() { server.Close() })
	config := fmt.Sprintf("listen s3\n bind %s\n timeout connect 1s\n timeout client 1h\n timeout server 1h\n server s %s\n",
		m.address(m.port), ln.Addr())
	credentials := filepath.Join(m.dir, "credentials")
	check(t, os.WriteFile(filepath.Join(m.dir, "haproxy.cfg"), []byte(config), 0o600))
	check(t, os.WriteFile(credentials, []byte("AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=secret\n"), 0o600))
	start = func() { m.launch(t, need.Program(t, "haproxy")+" -db -n 20 -f haproxy.cfg") }
	start()
	node := startNodeNear(t, m, fmt.Sprintf("--backup-url s3://bucket?region=here&endpoint=http://%s --backup-credentials-file %s "+
		"--backup-interval 1s", m.address(m.port), credentials))
	every(t, 100*time.Millisecond, func() { node.ask(node.port, "INCR n") })
	return start, func() string {
		b.mu.Lock()
		defer b.mu.Unlock()
		return strconv.Itoa(len(b.objects))
	}
}

// fakeS3 answers as much of S3's API as the backup of a small node uses.
type fakeS3 struct {
	mu      sync.Mutex
	objects map[string][]byte
}

func (b *fakeS3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	b.mu.Lock()
	defer b.mu.Unlock()
	key, query := strings.TrimPrefix(r.URL.Path, "/bucket/"), r.URL.Query()
	switch object, exists := b.objects[key]; {
	case err != nil:
	case r.Method == http.MethodPut:
		b.objects[key] = body
	case key == "":
		type entry struct {
			Key          string
			Size         int
			LastModified time.Time
		}
		type ListBucketResult struct{ Contents []entry }
		var list ListBucketResult
		for _, name := range slices.Sorted(maps.Keys(b.objects)) {
			if strings.HasPrefix(name, query.Get("prefix")) && name > query.Get("start-after") {
				list.Contents = append(list.Contents, entry{name, len(b.objects[name]), time.Now()})
			}
		}
		_ = xml.NewEncoder(w).Encode(list)
	case exists:
		http.ServeContent(w, r, "", time.Now(), strings.NewReader(string(object)))
	default:
		http.NotFound(w, r)
	}
}
