package evloop

// WaitMode is how a loop waits when it has nothing to do.
type WaitMode int32

const (
	// WaitInSyscall waits for an event or Wake in a system call, which keeps the thread. It
	// replaces WaitParked if Go's poller refuses the loop.
	WaitInSyscall WaitMode = iota + 1
	// WaitParked waits for the same, but parks the goroutine; see parking.
	WaitParked
	// WaitForWake waits only for Wake, for at most a millisecond. Requests that arrive meanwhile
	// would have to wait for whatever Wake announces anyway. So they stay in the sockets, do not
	// wake the loop one by one, and are read with one system call.
	WaitForWake
	// WaitBriefly sleeps for a moment, because many requests are about to arrive.
	WaitBriefly
)

// Handler is the work that a loop's user does between polls.
type Handler interface {
	// Begin and End bracket the events of one poll; there may be none.
	Begin()
	End()
	// Idle is called when a poll found nothing. It reports whether there was work. If not, the loop
	// sleeps until an event or Wake.
	Idle() (busy bool)
	// Posted reports whether Wake was called for work that is still to be done.
	Posted() bool
	// WaitMode returns how the loop should wait.
	WaitMode() WaitMode
}
