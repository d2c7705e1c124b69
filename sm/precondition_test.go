package sm

import (
	"fmt"
	"testing"
)

// Ignoring the assumption of a later version would apply a request that other members reject.
func TestPreconditionWithUnknownFlagIsMalformed(t *testing.T) {
	p := Precondition{IsSet: true, ChecksLogin: true, Password: 3, User: "shop", UsersSerial: 7, ServedHash: 9}
	for bit := range 8 {
		d := decoder{b: append(p.Append(nil), requestCommand)}
		d.b[1] |= 1 << bit
		var got decodedPrecondition
		if d.head(&got); d.malformed != (1<<bit > assumesSlots) {
			t.Errorf("with bit %d it is %+v, and malformed: %v", bit, got, d.malformed)
		}
	}
}

func TestCommandsOfARequest(t *testing.T) {
	got := ""
	for db, args := range CommandsOf(AppendCommand(nil, 3, [][]byte{[]byte("DEL"), []byte("k")})) {
		got += fmt.Sprintf("%d %s;", db, args)
	}
	if want := "3 [DEL k];"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
