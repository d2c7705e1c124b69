// Package longlock has a lock for holders that wait for the network, the log or a timer. A
// goroutine that waits for a sync.Mutex stops the clock of testing/synctest, and so the holder.
package longlock

import "sync"

// Mutex is like sync.Mutex. The zero value is unlocked.
type Mutex struct {
	once  sync.Once
	token chan struct{} // has an element while the lock is held
}

func (m *Mutex) channel() chan struct{} {
	m.once.Do(func() { m.token = make(chan struct{}, 1) })
	return m.token
}

// Lock waits until the lock is free.
func (m *Mutex) Lock() { m.channel() <- struct{}{} }

// TryLock takes the lock if it is free.
func (m *Mutex) TryLock() bool {
	select {
	case m.channel() <- struct{}{}:
		return true
	default:
		return false
	}
}

// Unlock frees the lock.
func (m *Mutex) Unlock() { <-m.token }
