package clients

import (
	"io"
	"reflect"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/budget"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// OpenNode starts a whole node until the end of the test, and returns its service and the node.
// main_test.go sets it, since only an external test may import package server.
var OpenNode func(t *testing.T, set *conf.Set, log io.Writer, semantics uint64) (*Service, io.Closer)

// testNode is the service of a node in this process.
type testNode struct {
	*Service
	node io.Closer
	addr string
}

// startNode starts a node with options as on its command line.
func startNode(t *testing.T, options ...string) *testNode {
	t.Helper()
	return startNodeLogging(t, io.Discard, options...)
}

func startNodeLogging(t *testing.T, log io.Writer, options ...string) *testNode {
	t.Helper()
	set, addr := talk.Configure(t, options...)
	svc, node := OpenNode(t, set, log, 0)
	return &testNode{svc, node, addr}
}

// Close shuts down the whole node.
func (n *testNode) Close() error { return n.node.Close() }

// testClient lets tests add methods of their own.
type testClient struct{ *talk.Client }

func (n *testNode) dial(t *testing.T) *testClient { return &testClient{talk.Dial(t, n.addr)} }

// Inner returns an unexported field of another package, so that no package exports a name only for
// tests.
func Inner[T any](of any, field string) *T {
	return (*T)(reflect.ValueOf(of).Elem().FieldByName(field).UnsafePointer())
}

// saturate makes writes wait until the result is called.
func (n *testNode) saturate() (release func()) {
	all := budget.Work{RequestBytes: int(n.budget.WriteBytes)}
	n.admission.inFlight.Add(all)
	return func() {
		n.admission.inFlight.Release(all)
		n.admission.wake()
	}
}
