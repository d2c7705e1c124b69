package main

import (
	"fmt"
	"time"

	"github.com/redoubt-db/redoubt/bench/load"
	"github.com/redoubt-db/redoubt/test/link"
	"github.com/redoubt-db/redoubt/test/process"
	"github.com/redoubt-db/redoubt/test/wire"
)

const (
	calibrationRounds = 3
	calibrationPings  = 200
)

// calibrateDelay finds the setting with which a proxy adds b.roundTrip to a PING of srv. The proxy
// itself takes time, so the setting is lower than that.
func (b *bench) calibrateDelay(srv *process.Server) error {
	proxy, err := link.Listen(srv.Addr)
	if err != nil {
		return err
	}
	defer proxy.Close()
	direct, err := medianPing(srv.Addr)
	if err != nil {
		return err
	}
	delayed := direct + b.roundTrip
	b.proxyRoundTrip = b.roundTrip
	for range calibrationRounds {
		b.proxyRoundTrip = max(0, b.proxyRoundTrip-(delayed-direct-b.roundTrip))
		proxy.SetRoundTrip(b.proxyRoundTrip)
		if delayed, err = medianPing(fmt.Sprint("127.0.0.1:", proxy.Port())); err != nil {
			return err
		}
	}
	printRow("measured round trip: between members, and from a client", millis(delayed)+", "+millis(direct), millis(direct))
	return nil
}

func medianPing(address string) (time.Duration, error) {
	c, err := wire.Dial(address, startMax)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	c.Deadline(time.Now().Add(runMax))
	var pings load.Latencies
	for range calibrationPings {
		if err := timed(&pings, func() error { _, err := c.Do("PING"); return err }); err != nil {
			return 0, err
		}
	}
	return pings.At(0.5), nil
}
