package pool

import "testing"

func TestLongWorkIsAnnounced(t *testing.T) {
	p, notified, end := New(nil), make(chan bool), make(chan struct{})
	p.OnLongWork = func(begins bool) { notified <- begins }
	p.Run(func() { <-end })
	if !<-notified {
		t.Fatal("the end came first")
	}
	if close(end); <-notified {
		t.Error("the beginning came twice")
	}
}
