package descriptors

import "testing"

// TestDivide: the server's own part comes first, and there is no more of both than the limit.
func TestDivide(t *testing.T) {
	for _, c := range []struct {
		limit, clients int64
		want           Budget
	}{
		{limit: 1 << 20, clients: 10000, want: Budget{Clients: 10000, Own: ownFull}},
		{limit: 10000 + ownFull, clients: 10000, want: Budget{Clients: 10000, Own: ownFull}},
		{limit: 10000 + ownFull - 1, clients: 10000, want: Budget{Clients: 9999, Own: ownFull}},
		{limit: 4096, clients: 10000, want: Budget{Clients: 3072, Own: 1024}},
		{limit: 4096, clients: 3000, want: Budget{Clients: 3000, Own: 1096}},
		{limit: 512, clients: 10000, want: Budget{Clients: 320, Own: ownLeast}},
		{limit: ownLeast + 1, clients: 10000, want: Budget{Clients: 1, Own: ownLeast}},
	} {
		if got, err := divide(c.limit, c.clients); err != nil || got != c.want {
			t.Errorf("divide(%d, %d) = %+v, %v, want %+v", c.limit, c.clients, got, err, c.want)
		}
	}
	if got, err := divide(ownLeast, 1); err == nil {
		t.Errorf("divide(%d, 1) = %+v, want an error", ownLeast, got)
	}
}

// TestRoom: a number of clients that the system allows is granted whole, and one beyond all limits is not.
func TestRoom(t *testing.T) {
	b, err := Share(10)
	if err != nil {
		t.Fatal(err)
	}
	if got := b.Room(20); got != 20 {
		t.Errorf("Room(20) = %d", got)
	}
	const tooMany = 1 << 32 // above nr_open of any kernel
	if got := b.Room(tooMany); got >= tooMany || got < 20 {
		t.Errorf("Room(%d) = %d", int64(tooMany), got)
	}
}
