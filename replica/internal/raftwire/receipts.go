package raftwire

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"
)

// A connection may stop delivering without an error, for example when a firewall forgets it. TCP
// notices that after a quarter of an hour. TCP_USER_TIMEOUT would shorten that, but only on Linux,
// and only up to the next proxy. So the receiver of messages sends one byte each second, and the
// sender replaces a connection that has delivered nothing for three seconds.
const (
	receiptInterval = time.Second
	// receiptTimeout must pass twice, since the sender itself may have been paused the first time.
	receiptTimeout = 3 * receiptInterval / 2

	receiptActive = 1 // since the last receipt, the receiver has got bytes or was busy with earlier ones
	receiptIdle   = 2 // it has been waiting for bytes all that time
)

var errNoReceipt = errors.New("raftwire: the connection delivers nothing")

// sendReceipts returns when stop is closed, or the connection is broken.
func sendReceipts(conn net.Conn, in *deadlineReader, stop <-chan struct{}) {
	tick := time.NewTicker(receiptInterval)
	defer tick.Stop()
	receipt := []byte{receiptActive}
	for before := uint64(0); ; {
		if _, err := conn.Write(receipt); err != nil {
			return
		}
		select {
		case <-tick.C:
		case <-stop:
			return
		}
		activity := in.activity.Load()
		if receipt[0] = receiptActive; activity == before && activity%2 == 1 {
			receipt[0] = receiptIdle
		}
		before = activity
	}
}

// readReceipts returns when the connection has ended, or has to be closed.
func readReceipts(conn net.Conn, awaitsReceipt *atomic.Bool) error {
	var suspectSince time.Time
	for receipt := make([]byte, 1); ; {
		if err := conn.SetReadDeadline(time.Now().Add(receiptTimeout)); err != nil {
			return err
		}
		n, err := conn.Read(receipt)
		switch {
		case err != nil && !errors.Is(err, os.ErrDeadlineExceeded):
			return err
		case n > 0 && (receipt[0] == receiptActive || receipt[0] == receiptIdle && !awaitsReceipt.Load()):
			suspectSince = time.Time{}
			awaitsReceipt.Store(false)
		case suspectSince.IsZero():
			suspectSince = time.Now()
		case time.Since(suspectSince) >= receiptTimeout:
			return errNoReceipt
		}
	}
}
