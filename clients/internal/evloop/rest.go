package evloop

// Rest is how a loop waits when it has nothing to do.
type Rest int32

const (
	// AsThread waits for an event or Wake in a system call, which keeps the thread.
	AsThread Rest = iota + 1
	// Parked waits for the same, but parks the goroutine; see parking.
	Parked
	// ForWake waits for Wake alone, at most a millisecond. Requests that arrive meanwhile would have to wait for the same thing as Wake announces. So
	// they stay in the sockets, do not wake the loop one by one, and are read by one system call.
	ForWake
	// Nap waits for a moment, since many requests are about to arrive.
	Nap
)
