package sm

import (
	"errors"
	"io"
	"iter"
)

// This file moves a state between the disk and Options.Memory.

// IsInMemory reports whether the state ends with the process.
func (m *Machine) IsInMemory() bool { return m.o.Memory != nil }

// diskMachine returns a Machine for the same directory on the disk. It is not open.
func (m *Machine) diskMachine() *Machine {
	o := m.o.StoreOptions
	o.StartupLoadLimit, o.StartupLoadBytesMax = nil, 1
	disk := New(Options{StoreOptions: o, NewestSemantics: m.o.NewestSemantics, LoadInitialKeys: m.o.LoadInitialKeys})
	disk.dir = m.dir
	return disk
}

// loadFromDisk copies the state that the directory has, or is to be filled with, into memory. The
// files stay until RemoveFromDisk.
func (m *Machine) loadFromDisk() error {
	disk := m.diskMachine()
	number, err := disk.readCurrent()
	if err != nil || number == 0 && m.o.LoadInitialKeys == nil {
		return errors.Join(err, disk.makeDir(m.dir))
	}
	if _, err := disk.Open(m.dir); err != nil {
		return err
	}
	if _, neverWas := disk.fs().Stat(m.keylessPath()); number != 0 && neverWas != nil {
		err = m.o.CheckMoveToMemory(disk.Space().Store)
	}
	if err == nil {
		err = disk.copyTo(m)
	}
	return errors.Join(err, disk.Close())
}

// SaveToDisk writes the state to the directory, for a recovery. Nothing may be applied afterward.
func (m *Machine) SaveToDisk() error {
	err := m.copyTo(m.diskMachine())
	if err != nil {
		return errors.Join(err, m.RemoveFromDisk())
	}
	return nil
}

// RemoveFromDisk deletes the stores in the directory of a Machine that is in memory.
func (m *Machine) RemoveFromDisk() error {
	disk := m.diskMachine()
	names, err := disk.fs().List(m.dir)
	err = errors.Join(err, disk.fs().RemoveAll(disk.fs().PathJoin(m.dir, currentName)))
	for _, name := range names {
		if n := storeNumber(name); n != 0 && err == nil {
			err = disk.fs().RemoveAll(disk.path(n))
		}
	}
	return errors.Join(err, disk.syncDir(m.dir))
}

// copyTo makes the state the first one of a Machine that is not open.
func (m *Machine) copyTo(other *Machine) error {
	source, err := m.Prepare()
	if err != nil {
		return err
	}
	var writeErr error
	next, stop := iter.Pull(func(yield func([]byte) bool) { writeErr = source.WriteTo(yieldingWriter(yield), nil) })
	err = other.receive(storeFirst, &pullingReader{next: next}, nil, func(int64) bool { return true })
	if stop(); err != nil { // after a success, stop has only interrupted the last write
		err = errors.Join(err, writeErr)
	}
	return errors.Join(err, source.Close())
}

// yieldingWriter and pullingReader are a pipe without a goroutine.
type yieldingWriter func([]byte) bool

func (yield yieldingWriter) Write(b []byte) (int, error) {
	if !yield(b) {
		return 0, io.ErrClosedPipe
	}
	return len(b), nil
}

type pullingReader struct {
	next   func() ([]byte, bool)
	unread []byte
}

func (r *pullingReader) Read(b []byte) (int, error) {
	for more := true; len(r.unread) == 0; {
		if r.unread, more = r.next(); !more {
			return 0, io.EOF
		}
	}
	n := copy(b, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}
