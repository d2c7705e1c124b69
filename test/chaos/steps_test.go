package chaos

import (
	"bytes"
	"sync/atomic"
	"syscall"
	"time"
)

// Most steps of a move take milliseconds, so a kill at a random moment would seldom meet them.
// These faults wait until a node logs the step.

// stepMax is how long a fault waits for its step. Faults of the other lane may hold up the move.
const stepMax = 20 * time.Second

func stepFaults() (list []fault) {
	for _, step := range []struct{ name, logged string }{
		{"Want", "step=want"}, {"Come", "step=come"}, {"a page", "step=rows closing=false"}, {"the closing page", "step=rows closing=true"},
		{"Give", "step=give"}, {"Take", "step=take"}, {"Learn", "step=learn"}, {"Swept", "step=swept"},
	} {
		list = append(list, fault{"kill -9 both leaders behind " + step.name, nothing, func(l *lane) error {
			return l.killAfter(step.logged)
		}})
	}
	return list
}

// trap kills processes as soon as a log has a certain text. It gets the logs line by line.
type trap struct{ armed atomic.Pointer[victims] }

type victims struct {
	text   []byte
	pids   []int
	killed chan struct{}
}

func (t *trap) Write(line []byte) (int, error) {
	if v := t.armed.Load(); v != nil && bytes.Contains(line, v.text) && t.armed.CompareAndSwap(v, nil) {
		for _, pid := range v.pids {
			_ = syscall.Kill(pid, syscall.SIGKILL) // it may have ended
		}
		close(v.killed)
	}
	return len(line), nil
}

// killAfter kills the leaders of both shards when any node logs the text.
func (l *lane) killAfter(text string) error {
	leaders := l.leaders()
	v := &victims{text: []byte(text), killed: make(chan struct{})}
	for _, n := range leaders {
		v.pids = append(v.pids, n.Srv.Pid)
	}
	l.setLogLevel("verbose")
	defer l.setLogLevel("notice")
	l.trap.armed.Store(v)
	select {
	case <-v.killed:
	case <-time.After(stepMax):
		if l.trap.armed.CompareAndSwap(v, nil) {
			l.Logf("          no node has logged %s; the leaders are killed now", text)
		} else {
			<-v.killed
		}
	}
	return l.kill(leaders...)
}

func (l *lane) setLogLevel(level string) {
	for _, g := range l.shards {
		for _, n := range g.rig.Running() {
			_, _ = n.Do("CONFIG", "SET", "loglevel", level) // the other lane may close the connection
		}
	}
}
