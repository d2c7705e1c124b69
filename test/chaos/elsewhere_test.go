//go:build !linux

package chaos

import (
	"errors"
	"time"
)

// Other systems than Linux have no disks and links for these tests.

var errLinuxOnly = errors.New("only Linux has them")

type quality struct {
	delay, jitter             time.Duration
	lost, doubled, overtaking float64
	bytesPerSecond            int
	dropsOldFlows             bool
}

func (q quality) String() string { return "" }

type links struct{}

func newLinks(*network) (*links, error) { return nil, errLinuxOnly }
func (*links) set(quality)              {}
func (*links) close()                   {}

type disk struct{ dir string }

func newDisk(image, dir string) (*disk, error) { return nil, errLinuxOnly }
func (*disk) close()                           {}
func (*disk) again() error                     { return errLinuxOnly }
func (*disk) losePower() error                 { return errLinuxOnly }
func (*disk) fail() error                      { return errLinuxOnly }
func (*disk) freeze() error                    { return errLinuxOnly }
func (*disk) thaw() error                      { return errLinuxOnly }
func (*disk) fill() error                      { return errLinuxOnly }
func (*disk) empty() error                     { return errLinuxOnly }
