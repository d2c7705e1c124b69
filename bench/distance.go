package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/link"
)

// These tables place the application too. Each voter is in a zone of its own. The application and
// its local member are a full round trip away from every voter, except in the rows on the same
// zone.

const zoneRoundTrip = 150 * time.Microsecond // between two machines of one zone

// pageRoute is one way in which an application reaches its cache. Its pages use the clients in
// rotation.
type pageRoute struct {
	name    string
	clients []*client
	reader  *client // sends the GETs instead, if it is not nil
}

func (b *bench) cacheRig() *cluster.Rig {
	return b.newRig(fmt.Sprint(redoubt, " ", must(filepath.Abs(b.conf)), " --sentinel-port 0 --metrics-port 0 --ballast-size 0", leases))
}

func startLocal(rig *cluster.Rig, n *cluster.Node) {
	check(n.Start("--join-as", "local", "--join", rig.Nodes[0].Addr()))
}

func (b *bench) distancePage() {
	b.header("Round trip", "The application talks to", "20 `GET`s, 2 `SET`s", "Ratio", "2 `GET`s, 20 `SET`s", "Ratio")
	for _, roundTrip := range []time.Duration{time.Millisecond, 300 * time.Microsecond} {
		b.cleanUp()
		routes, measured := b.startRoutes(roundTrip)
		reading, writing := b.timeRoutes(routes, pageGets, pageSets), b.timeRoutes(routes, pageSets, pageGets)
		for i, route := range routes {
			cells := []string{duration(measured), route.name}
			for _, times := range [][][]float64{reading, writing} {
				value, stdErr := ratio(times[i], times[0])
				median := slices.Sorted(slices.Values(times[i]))[b.rounds/2]
				cells = append(cells, duration(time.Duration(median)), fmt.Sprintf("%.2f ± %.2f", value, stdErr))
			}
			b.row(cells...)
		}
	}
}

// startRoutes starts the servers. The first route is the baseline.
func (b *bench) startRoutes(roundTrip time.Duration) (routes []pageRoute, measured time.Duration) {
	peer, name := b.startNode(b.peer+" --save ''").Addr(), filepath.Base(b.peer)
	far, measured := b.calibrateDelay(peer, roundTrip)
	near, _ := b.calibrateDelay(peer, zoneRoundTrip)
	rig := b.cacheRig()
	proxies := must(rig.FormDelayed(3, func(*cluster.Node) {}))
	local, proxy, err := rig.AddDelayed()
	check(err)
	startLocal(rig, local)
	for _, proxy := range append(proxies, proxy) {
		proxy.SetRoundTrip(far)
		b.onCleanUp(proxy.Close)
	}
	delay := func(addr string, setting time.Duration) (port int) {
		proxy := must(link.Listen(addr))
		proxy.SetRoundTrip(setting)
		b.onCleanUp(proxy.Close)
		return proxy.Port()
	}
	at := func(addr string, setting time.Duration) *client { return b.dial(loopback(delay(addr, setting))) }
	voters := b.members(rig)
	source := b.startNode(b.peer + " --save '' --repl-diskless-sync-delay 0").Addr()
	replica := b.dial(b.startNode(b.peer + " --save ''").Addr())
	replica.do("REPLICAOF", "127.0.0.1", strconv.Itoa(delay(source, far)))
	master := at(source, far)
	master.do("SET", "replicated", "1")
	master.do("WAIT", "1", "0")
	return []pageRoute{
		{name: name + " in another zone", clients: []*client{at(peer, far)}},
		{name: name + " in its zone", clients: []*client{at(peer, near)}},
		{name: name + " on its machine", clients: []*client{b.dial(peer)}},
		{name: name + " in another zone, with a replica on its machine", clients: []*client{master}, reader: replica},
		{name: "the voters by round robin", clients: []*client{at(voters[0].Addr, far), at(voters[1].Addr, near), at(voters[2].Addr, far)}},
		{name: "a follower in its zone", clients: []*client{at(voters[1].Addr, near)}},
		{name: "a local member", clients: []*client{b.dial(local.Addr())}},
	}, measured
}

// timeRoutes returns the nanoseconds of a page, by route and round.
func (b *bench) timeRoutes(routes []pageRoute, gets, sets int) [][]float64 {
	times := make([][]float64, len(routes))
	for _, route := range routes {
		for key := range pageKeys {
			route.clients[0].queueSet(key, pageValueBytes)
		}
		route.clients[0].flush()
	}
	for range b.rounds {
		for i, route := range routes {
			var byClient []float64
			for _, c := range route.clients {
				byClient = append(byClient, float64(medianTime(b.scaled(7), func() {
					cmp.Or(route.reader, c).page(gets, 0)
					c.page(0, sets)
				})))
			}
			times[i] = append(times[i], mean(byClient))
		}
	}
	return times
}

func (b *bench) distanceCost() {
	const pipeline = 50
	b.header("Local members", "A lone `SET`", fmt.Sprintf("One of %d pipelined `SET`s", pipeline), "An idle second")
	rig := b.cacheRig()
	check(rig.Form(3))
	for _, locals := range []int{0, 1, 4, 12, 32} {
		for len(rig.Nodes) < 3+locals {
			startLocal(rig, must(rig.Add()))
		}
		leader := b.members(rig)[:1]
		c, batches := b.dial(leader[0].Addr), b.scaled(500)
		cpuOf := func(work func()) time.Duration {
			before := leader.cpu()
			work()
			return leader.cpu() - before
		}
		perSet := func(sets int) string {
			return duration(cpuOf(func() {
				for range batches {
					for key := range sets {
						c.queueSet(key, 100)
					}
					c.flush()
				}
			}) / time.Duration(batches*sets))
		}
		idle := cpuOf(func() { time.Sleep(2 * time.Second) }) / 2
		b.row(strconv.Itoa(locals), perSet(1), perSet(pipeline), duration(idle))
	}
}
