package overload

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/memory"
	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var (
	full         = flag.Bool("full", false, "run all scenarios at full length, and check rates and latencies")
	peer         = flag.String("peer", "", "a Valkey or Redis to run afterwards, for comparison")
	program      = flag.String("binary", "", "server to run; built by default")
	partsPerPage = flag.Int("parts", 10, "values of 10 kB in a request, up to 100")
	factor       = flag.Float64("factor", 3, "the offered load, as a multiple of the capacity")
)

const (
	recoveryMax  = 2 * time.Second // after the last retry has begun
	normalShare  = 0.25            // of the capacity: the load before and after
	probeTimeMax = 5 * time.Second
)

func TestMain(m *testing.M) { os.Exit(process.Run(m)) }

func TestOverload(t *testing.T) {
	scenarios := []scenario{{name: "full cache, TLS", usesTLS: true, timelyShareMin: 0.15}}
	if *full {
		scenarios = append(scenarios,
			scenario{name: "full cache", timelyShareMin: 0.3},
			scenario{name: "behind HAProxy", isBalanced: true},
			scenario{name: "empty cache", isEmpty: true},
			scenario{name: "slow follower", isImpaired: true, followerShare: 0.2},
			scenario{name: "stopped follower", isImpaired: true},
			scenario{name: "pairs with EXPIRE", kind: storesWithExpire},
			scenario{name: "deletions", kind: storesOrDeletes},
			scenario{name: "pause", kind: storesOrDeletes, pause: 1400 * time.Millisecond},
			scenario{name: "pause with counters", kind: storesAndCounts, pause: 1400 * time.Millisecond},
			scenario{name: "durable", kind: storesAndCounts, isDurable: true, options: "--drop-abandoned-after 250"},
			scenario{name: "durable by default", kind: storesAndCounts, isDurable: true})
	}
	if *program == "" {
		*program = process.MustBuild(t)
		defer func() { *program = "" }()
	}
	if *full {
		separateCPUs(t)
		t.Run("slow shard", overloadShard)
	}
	for _, s := range scenarios {
		if s.pause > 0 {
			runUpToTwice(t, s.name, func(t *testing.T) error { return pauseGroup(t, s) })
			continue
		}
		runUpToTwice(t, s.name, func(t *testing.T) error { return overloadGroup(t, s).checkSpeed(s) })
		if *peer != "" && !s.isImpaired && s.kind == storesPage && !s.isEmpty && !s.isBalanced {
			t.Run(s.name+", peer", func(t *testing.T) {
				srv, app := startPeer(t, s)
				t.Logf("%s; peak %d MB", overload(app, func() {}, func() {}), srv.PeakRSS()>>20)
			})
		}
	}
}

func TestPlainQueue(t *testing.T) {
	// At three times the capacity, request i waits (i+1)/128 - i/384 seconds, so 191 are in time.
	for rate, want := range map[float64]float64{64: 64, 128: 128, 384: 191.0 / 20} {
		p := &phase{rate: rate, length: 20 * time.Second, offered: int(20 * rate)}
		if got := p.plainQueueRate(128); got != want {
			t.Errorf("of %v requests per second, %v are in time, want %v", rate, got, want)
		}
	}
}

// result is what the application has seen.
type result struct {
	capacity            float64
	before, peak, after *phase
}

func (r result) String() string {
	return fmt.Sprintf("capacity %.0f/s; of %.0f/s, %.0f/s in time (%.0f %% of the capacity, and %.0f %% with a plain queue); "+
		"median and p90 %v and %v before, %v and %v afterwards", r.capacity, r.peak.rate, r.peak.usefulRate(),
		100*r.peak.usefulRate()/r.capacity, 100*r.peak.plainQueueRate(r.capacity)/r.capacity,
		r.before.latency(50), r.before.latency(90), r.after.latency(50), r.after.latency(90))
}

// lengths returns for how long the capacity or the normal latency is measured, and how long the
// overload lasts.
func lengths() (measure, peak time.Duration) {
	if *full {
		return 5 * time.Second, 20 * time.Second
	}
	return time.Second, 4 * time.Second
}

// overload calls atPeak when the overload begins, and afterPeak when all its requests have ended.
// The capacity is the mean of a measurement before
// and one afterwards, since the speed of a shared host changes within that time.
func overload(app *application, atPeak, afterPeak func()) (r result) {
	measure, peak := lengths()
	app.capacity(measure) // fills the cache
	r.capacity = app.capacity(2 * measure)
	normal := func(length time.Duration) *phase { return &phase{rate: normalShare * r.capacity, length: length} }
	r.before, r.peak, r.after = normal(measure), &phase{rate: *factor * r.capacity, length: peak}, normal(measure)
	app.offer(r.before)
	atPeak()
	recovery := normal(clientTimeout + recoveryMax)
	recovery.recoversFrom = r.peak
	app.offer(r.peak, recovery, r.after)
	afterPeak()
	r.capacity = (r.capacity + app.capacity(2*measure)) / 2
	return r
}

// runUpToTwice applies the bars of speed to the better of two runs, since the speed of a shared
// host changes. Each run must be correct. The function run returns the bar that it has missed.
func runUpToTwice(t *testing.T, name string, run func(*testing.T) error) {
	t.Run(name, func(t *testing.T) {
		var missed error
		for _, attempt := range []string{"first", "second"} {
			t.Run(attempt, func(t *testing.T) { missed = run(t) })
			if missed == nil || !*full {
				return
			}
			t.Log(missed)
		}
		t.Error("both runs have missed a bar")
	})
}

func overloadGroup(t *testing.T, s scenario) result {
	g := startGroup(t, s)
	var others sync.WaitGroup
	var term int64
	r := overload(g.app, func() {
		term = g.term(t)
		_, length := lengths()
		end := time.Now().Add(length)
		others.Go(func() { g.probe(t, end) })
		for _, n := range g.serving {
			others.Go(func() { g.timeFirstReplies(n, end) })
		}
		others.Go(func() { g.writeWithoutTimeout(t, end) })
		others.Go(func() { g.writeAndClose(t, end) })
	}, func() { g.checkPages(t, s) })
	others.Wait()
	t.Log(r)
	if now := g.term(t); now != term {
		t.Errorf("the term has gone from %d to %d", term, now)
	}
	g.checkCounters(t, s)
	g.checkMemory(t, s)
	g.checkAlarms(t, s)
	return r
}

func (r result) checkSpeed(s scenario) error {
	if s.isBalanced { // no member may drop HAProxy's backlog, so no rate holds: see checkPages
		return nil
	}
	if share := r.peak.usefulRate() / r.capacity; share < s.timelyShareMin {
		return fmt.Errorf("%.0f %% of the capacity was answered in time, want %.0f %%", 100*share, 100*s.timelyShareMin)
	}
	if got, plain := r.peak.usefulRate(), r.peak.plainQueueRate(r.capacity); got <= plain && r.peak.failures > 0 {
		return fmt.Errorf("%.0f replies per second were in time, and a plain queue would give %.0f", got, plain)
	}
	if r.after.failures > 0 || r.after.latency(50) > 2*r.before.latency(50)+time.Millisecond ||
		r.after.latency(90) > 2*r.before.latency(90)+20*time.Millisecond {
		return fmt.Errorf("the latency is not normal %v after the last retry; %d attempts have failed", recoveryMax, r.after.failures)
	}
	return nil
}

// pauseGroup stops the leader for longer than the clients wait, under 60 % of the capacity. It
// returns an error if the group recovers too slowly.
func pauseGroup(t *testing.T, s scenario) error {
	const recovery = 3 * time.Second
	s.options += " --heartbeat-interval 200 --election-timeout 2000" // so that it is no failover
	g := startGroup(t, s)
	leader, err := g.Leader()
	must(t, err)
	if s.kind == storesAndCounts { // a member that stands still drops them, and evicts the counters
		g.app = newApplication(g.addressesWithout(leader), nil, s)
		t.Cleanup(g.app.closeIdle)
	}
	measure, _ := lengths()
	g.app.capacity(measure)
	// The speed of a shared host changes, and the load must be one that the group bears throughout.
	rate := math.Inf(1)
	for range 4 {
		rate = min(rate, 0.6*g.app.capacity(measure/2))
	}
	if s.kind == storesAndCounts { // nothing is dropped, so the retries need the rest of the capacity
		rate /= 3
	}
	before, after := &phase{rate: rate, length: measure}, &phase{rate: rate, length: measure}
	time.AfterFunc(measure, func() {
		leader.Pause()
		time.AfterFunc(s.pause, leader.Resume)
	})
	g.app.offer(before, &phase{rate: rate, length: s.pause + recovery}, after)
	t.Logf("%.0f/s; median and p90 %v and %v before, %v and %v afterwards", rate, before.latency(50), before.latency(90),
		after.latency(50), after.latency(90))
	g.checkPages(t, s)
	g.checkCounters(t, s)
	if after.failures > 0 {
		return fmt.Errorf("%d attempts have failed, later than %v after the pause", after.failures, recovery)
	}
	return nil
}

// checkPages looks for values of a cache that are older than the last write of their page.
func (g *group) checkPages(t *testing.T, s scenario) {
	// Requests that are closer than this may reach a busy member in either order.
	unnoticed := time.Duration(g.unnoticedNanos.Load())
	simultaneous := min(max(300*time.Millisecond, unnoticed), clientTimeout)
	if !*full { // other tests may be using the machine
		simultaneous = clientTimeout
	}
	// A late HAProxy delivers a request that has timed out together with its FIN. That looks like a
	// client that sends and closes, so it runs, at any later time. Only acknowledged writes have an
	// order then. The scenario's main purpose is checkAlarms.
	if s.isBalanced {
		simultaneous = math.MaxInt64
	}
	t.Logf("a request was unnoticed for up to %v", unnoticed.Round(time.Millisecond))
	if s.isDurable {
		return
	}
	present, stale, c := 0, 0, wire.MustDial(t, g.serving[0].Addr())
	for page, writes := range g.app.writesByPage {
		if g.serving[page%len(g.serving)] == g.impaired { // it drains its connections when it lags
			continue
		}
		key := partKey(page, page%*partsPerPage)
		value := c.MustDo(t, "GETRANGE", key, "0", strconv.Itoa(serialBytes-1)).Text
		if value == "" { // evicted or deleted
			continue
		}
		serial, err := strconv.ParseInt(value, 10, 64)
		if written, ok := g.app.pageBySerial[serial]; err != nil || !ok || written != page {
			t.Errorf("%s begins with %q, which nobody has written there", key, value)
		}
		i := slices.IndexFunc(writes, func(w pageWrite) bool { return w.serial == serial })
		if i < 0 { // the request was not sent whole
			continue
		}
		if present++; slices.ContainsFunc(writes, func(w pageWrite) bool { return w.replaces(writes[i], simultaneous) }) {
			stale++
		}
		if s.kind == storesWithExpire && c.MustDo(t, "TTL", key).Int == -1 {
			t.Errorf("%s has no TTL", key)
		}
	}
	if stale > 0 || present == 0 {
		t.Errorf("%d of %d pages are older than their last write", stale, present)
	}
}

// replaces reports whether w must be applied after another write. Acknowledged writes get no
// tolerance.
func (w pageWrite) replaces(other pageWrite, tolerance time.Duration) bool {
	areAcknowledged := !w.acknowledgedAt.IsZero() && !other.acknowledgedAt.IsZero()
	return areAcknowledged && w.sendStart.After(other.acknowledgedAt) || w.sendStart.Sub(other.sendEnd) > tolerance
}

func (g *group) term(t *testing.T) (term int64) {
	for _, n := range g.serving {
		term = max(term, number(t, n, `\nterm:`, "INFO", "raft"))
	}
	return term
}

// pace calls step until the end, at most once per interval.
func pace(end time.Time, interval time.Duration, step func() error) (count int64, err error) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for ; err == nil && time.Now().Before(end); count++ {
		err = step()
		<-tick.C
	}
	return count, err
}

// timeFirstReplies measures for how long a member may not notice the request of a new connection.
// It cannot know the order of the requests that it finds afterwards.
func (g *group) timeFirstReplies(n *cluster.Node, end time.Time) {
	const interval = 50 * time.Millisecond
	_, _ = pace(end, interval, func() error {
		start := time.Now()
		c, err := net.DialTimeout("tcp", n.Addr(), clientTimeout)
		if err != nil {
			return nil // the requests of the application count such failures
		}
		defer c.Close()
		_ = c.SetDeadline(start.Add(clientTimeout))
		if _, err = c.Write([]byte("PING\r\n")); err == nil {
			_, _ = c.Read(make([]byte, 64))
		}
		if took := int64(time.Since(start) + interval); n != g.impaired && took > g.unnoticedNanos.Load() {
			g.unnoticedNanos.Store(took)
		}
		return nil
	})
}

// probe asks as the Helm chart does. A member that lags may be unready, but not all of them.
func (g *group) probe(t *testing.T, end time.Time) {
	client := http.Client{Timeout: probeTimeMax, Transport: &http.Transport{DisableKeepAlives: true}}
	if !*full { // other tests may be using the machine
		client.Timeout = need.Latency(probeTimeMax)
	}
	_, err := pace(end, 500*time.Millisecond, func() error {
		ready := 0
		for _, n := range g.serving {
			for _, path := range []string{"/livez", "/readyz"} {
				r, err := client.Get(fmt.Sprint("http://127.0.0.1:", g.probePorts[n], path))
				if err != nil {
					return err
				}
				if r.Body.Close(); path == "/readyz" && r.StatusCode == http.StatusOK {
					ready++
				}
			}
		}
		if ready == 0 && *full {
			return fmt.Errorf("none of %d members is ready", len(g.serving))
		}
		return nil
	})
	if err != nil {
		t.Errorf("a probe: %v", err)
	}
}

// writeWithoutTimeout is a client that waits as long as it takes, and must never see an error.
func (g *group) writeWithoutTimeout(t *testing.T, end time.Time) {
	c, err := wire.Dial(g.serving[0].Addr(), time.Minute)
	if err != nil {
		t.Error(err)
		return
	}
	defer c.Close()
	c.Deadline(end.Add(time.Minute))
	var longest time.Duration
	count, err := pace(end, 100*time.Millisecond, func() error {
		start := time.Now()
		_, err := c.Do("INCR", "waited")
		longest = max(longest, time.Since(start))
		return err
	})
	if t.Logf("a client without a timeout has made %d writes, and waited %v at most", count, longest.Round(time.Millisecond)); err != nil {
		t.Errorf("a client without a timeout: %v", err)
	}
}

// writeAndClose is a client that does not wait for replies. All its writes must be applied.
func (g *group) writeAndClose(t *testing.T, end time.Time) {
	n := g.serving[0]
	count, err := pace(end, 100*time.Millisecond, func() error {
		c, err := wire.Dial(n.Addr(), time.Minute)
		if err != nil {
			return err
		}
		defer c.Close()
		c.Append("INCR", "unanswered")
		return c.Flush()
	})
	if err = cmp.Or(err, process.Until(time.Minute, func() error {
		reply, err := n.Do("GET", "unanswered")
		if err == nil && reply.Text != strconv.FormatInt(count, 10) {
			err = fmt.Errorf("%s of %d writes were applied", reply, count)
		}
		return err
	})); err != nil {
		t.Errorf("a client that closes at once: %v", err)
	}
}

func (g *group) checkCounters(t *testing.T, s scenario) {
	app, n := g.app, g.serving[0]
	if t.Logf("%d error replies; at most %d connections", app.errorReplies.Load(), app.openPeak); s.kind != storesAndCounts {
		return
	}
	completed := number(t, n, "", "GET", "completed")
	begun := number(t, n, "", "GET", "begun")
	highest := slices.Max(slices.Collect(maps.Keys(app.acknowledged)))
	if app.duplicateCounts > 0 || completed < highest || completed > begun || begun > app.sent.Load() {
		t.Errorf("%d requests were sent, %d begun, %d completed and %d acknowledged; %d counts were acknowledged twice",
			app.sent.Load(), begun, completed, highest, app.duplicateCounts)
	}
	whole := int64(len(slices.Concat(slices.Collect(maps.Values(app.writesByPage))...)))
	if t.Logf("%d requests were sent whole, %d applied, %d acknowledged", whole, completed, len(app.acknowledged)); !s.isDurable &&
		completed < whole {
		t.Error("a cache has dropped counters")
	}
}

func (g *group) checkMemory(t *testing.T, s scenario) {
	perConnection := memory.ConnectionBytes
	if s.usesTLS {
		perConnection = memory.TLSConnectionBytes
	}
	connections := g.app.openPeak // they may all gather at the slowest member
	allowed := memory.ChangingSizes.ProcessBytes(fullBytes) + memory.OverloadBytes + int64(connections*perConnection)
	peaks := map[*cluster.Node]int64{}
	for _, n := range g.Nodes {
		if peaks[n] = n.Srv.PeakRSS(); peaks[n] > allowed {
			t.Errorf("%s has taken %d MB, and the manual allows %d", n.Name, peaks[n]>>20, allowed>>20)
		}
	}
	t.Logf("peaks of %d, %d and %d MB; %d are allowed", peaks[g.Nodes[0]]>>20, peaks[g.Nodes[1]]>>20, peaks[g.Nodes[2]]>>20, allowed>>20)
}
