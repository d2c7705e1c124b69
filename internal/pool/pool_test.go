package pool

import "testing"

func TestLongWorkIsAnnounced(t *testing.T) {
	p, told, end := New(nil), make(chan bool), make(chan struct{})
	p.Long = func(begins bool) { told <- begins }
	p.Run(func() { <-end })
	if !<-told {
		t.Fatal("the end came first")
	}
	if close(end); <-told {
		t.Error("the beginning came twice")
	}
}
