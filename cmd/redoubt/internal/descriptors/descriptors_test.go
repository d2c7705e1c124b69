package descriptors

import "testing"

// TestDivide: the server's descriptors are reserved first, and the total never exceeds the limit.
func TestDivide(t *testing.T) {
	for _, c := range []struct {
		limit, clients int64
		want           Budget
	}{
		{limit: 1 << 20, clients: 10000, want: Budget{ClientFDs: 10000, ReservedFDs: reservedMax}},
		{limit: 10000 + reservedMax, clients: 10000, want: Budget{ClientFDs: 10000, ReservedFDs: reservedMax}},
		{limit: 10000 + reservedMax - 1, clients: 10000, want: Budget{ClientFDs: 9999, ReservedFDs: reservedMax}},
		{limit: 4096, clients: 10000, want: Budget{ClientFDs: 3072, ReservedFDs: 1024}},
		{limit: 4096, clients: 3000, want: Budget{ClientFDs: 3000, ReservedFDs: 1096}},
		{limit: 512, clients: 10000, want: Budget{ClientFDs: 320, ReservedFDs: reservedMin}},
		{limit: reservedMin + 1, clients: 10000, want: Budget{ClientFDs: 1, ReservedFDs: reservedMin}},
	} {
		if got, err := divide(c.limit, c.clients); err != nil || got != c.want {
			t.Errorf("divide(%d, %d) = %+v, %v, want %+v", c.limit, c.clients, got, err, c.want)
		}
	}
	if got, err := divide(reservedMin, 1); err == nil {
		t.Errorf("divide(%d, 1) = %+v, want an error", reservedMin, got)
	}
}

// TestClientCapacity: a number of clients that the system allows is granted in full, and one above
// all limits is not.
func TestClientCapacity(t *testing.T) {
	b, err := Allocate(10)
	if err != nil {
		t.Fatal(err)
	}
	if got := b.ClientCapacity(20); got != 20 {
		t.Errorf("Room(20) = %d", got)
	}
	const tooMany = 1 << 32 // above nr_open of any kernel
	if got := b.ClientCapacity(tooMany); got >= tooMany || got < 20 {
		t.Errorf("Room(%d) = %d", int64(tooMany), got)
	}
}
