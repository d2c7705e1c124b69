package healthcheck

import "testing"

func TestCheckSucceedsOnlyWhileServed(t *testing.T) {
	listener, err := Serve()
	if err != nil {
		t.Fatal(err)
	}
	if err := Check(); err != nil {
		t.Error(err)
	}
	if listener.Close(); Check() == nil {
		t.Error("the check succeeds without a server")
	}
}
