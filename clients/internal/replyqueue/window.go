package replyqueue

import "time"

// Limits of a Window.
const (
	// pendingMax bounds the commands of one pipeline that wait for their replies; beyond it the
	// session stops parsing. A session starts with WindowInitial, and its window grows as long as
	// its replies are small.
	pendingMax    = 16 << 10
	WindowInitial = 64
	// WindowBytesMax bounds the bytes of replies that are built for one session at a time. The
	// window estimates them from the size of recent replies.
	WindowBytesMax = 16 << 20
	// windowApplyTimeMax bounds the time that one session's pending writes will take, because the
	// writes of other clients queue after them. The window estimates it from the duration of recent
	// writes.
	windowApplyTimeMax = 50 * time.Millisecond
)

// Window bounds the number of replies that one session waits for. It grows while they are
// small and fast, and shrinks when they are large or slow, because all replies that are requested
// together are in memory together:
//
//	a pipeline of SETs: 64, 128, ... 16384 commands at a time
//	a pipeline of GETs of 1 MB: 64, then 16 commands at a time
//	a pipeline of COPYs that take 2 ms each: 64, then 25 commands at a time
//	a thousand SETs and then such COPYs: 64, 128, ... SETs, 64 COPYs, then 25
type Window struct {
	pendingRepliesMax int
	largestReplyBytes int    // bytes of the largest recent reply
	wasFull           bool   // the session parked because the window was full
	seenCommandBits   uint64 // kinds of commands that the session has sent, one bit for each
}

// IsFull reports whether the pending replies fill the window, and records it if so. A kind of
// command that is new to the session resets the window, because it may take a thousand times as
// long as the earlier ones.
func (w *Window) IsFull(pending int, kind uint64) bool {
	if w.seenCommandBits&kind == 0 {
		w.seenCommandBits |= kind
		w.pendingRepliesMax, w.wasFull = WindowInitial, false
		return pending >= w.pendingRepliesMax
	}
	if pending < w.pendingRepliesMax {
		return false
	}
	w.wasFull = true
	return true
}

// TryReopen reports whether a parked session may continue with that many replies pending, and
// resizes the window if it was full. applyNanosPerOp is the duration of a write in nanoseconds.
func (w *Window) TryReopen(pending int, applyTime int64) bool {
	if pending > w.pendingRepliesMax/2 {
		return false
	}
	if w.wasFull {
		w.wasFull = false
		w.pendingRepliesMax = max(1, min(2*w.pendingRepliesMax, pendingMax, WindowBytesMax/max(1, w.largestReplyBytes),
			int(int64(windowApplyTimeMax)/max(1, applyTime))))
	}
	return true
}

// RecordReply records the size of one reply.
func (w *Window) RecordReply(bytes int) {
	w.largestReplyBytes = max(bytes, w.largestReplyBytes-w.largestReplyBytes/8)
}
