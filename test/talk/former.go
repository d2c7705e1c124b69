package talk

import (
	"testing"

	"github.com/redoubt-db/redoubt/test/process"
)

// Wire is the former name of Client, for the tests that are not converted yet.
type Wire struct{ *Client }

// DialWire is the former name of Dial.
func DialWire(t *testing.T, address string) *Wire { return &Wire{Dial(t, address)} }

// Want is the former name of Expect.
func (c *Wire) Want(want string) { c.Expect(want) }

// Until is the former name of process.Await.
func Until(t *testing.T, what string, holds func() bool) { process.Await(t, what, holds) }
