package replica

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
)

// Raft's membership names a member by its target, a string that is written to the log and to the
// bootstrap record for ever. dragonboat's default target is the member's address, so that a member
// can never move. Ours depends only on the node's id. It is the id in the last 64 bits of a UUID,
// since dragonboat demands UUIDs if there is a node registry.
//
//	node 258 has the target 00000000-0000-0000-0000-000000000102
//
// The address of a node is data of the replicated state machine. The program passes it to the
// registry (Replica.SetAddress), which returns it to dragonboat's transport for a replica id.
func targetOf(node uint64) string {
	return fmt.Sprintf("00000000-0000-0000-%04x-%012x", node>>48, node&(1<<48-1))
}

func nodeOf(target string) (uint64, error) {
	digits, ok := strings.CutPrefix(target, "00000000-0000-0000-")
	if !ok || len(digits) != 17 || digits[4] != '-' {
		return 0, fmt.Errorf("replica: %q does not name a node", target)
	}
	return strconv.ParseUint(digits[:4]+digits[5:], 16, 64)
}

// Errors of looking up a member.
var errNoAddress = errors.New("replica: the address of that node is not known")

// addressRegistry maps node ids to the addresses of their Raft transports. dragonboat asks it for
// every message stream, from many goroutines.
type addressRegistry struct {
	mu               sync.RWMutex
	addressesByNode  map[uint64]string
	reconnectsByNode map[uint64]int // how often the connection to a node was renewed; see Replica.Reconnect
}

var _ raftio.INodeRegistry = (*addressRegistry)(nil)
var _ config.NodeRegistryFactory = (*addressRegistry)(nil)

func newRegistry() *addressRegistry {
	return &addressRegistry{addressesByNode: make(map[uint64]string), reconnectsByNode: make(map[uint64]int)}
}

// Create makes the registry its own factory.
func (r *addressRegistry) Create(string, uint64, config.TargetValidator) (raftio.INodeRegistry, error) {
	return r, nil
}

func (r *addressRegistry) set(node uint64, address string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addressesByNode[node] = address
}

func (r *addressRegistry) address(node uint64) (string, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	address, ok := r.addressesByNode[node]
	return address, ok
}

// Add is called for every member in the membership. The target holds only the replica id, so there
// is nothing to note.
func (r *addressRegistry) Add(_, replica uint64, target string) {
	if node, err := nodeOf(target); err != nil || node != replica {
		panic(fmt.Sprintf("replica: the membership has target %q for node %d", target, replica))
	}
}

// Remove keeps the address. A removed node never comes back under its id, and the last messages to
// it may still be on their way.
func (r *addressRegistry) Remove(_, _ uint64) {}

// RemoveShard is Remove for every member.
func (r *addressRegistry) RemoveShard(uint64) {}

// Resolve returns a member's address, and the key by which connections to it are shared.
func (r *addressRegistry) Resolve(_, replica uint64) (string, string, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	address, ok := r.addressesByNode[replica]
	if !ok {
		return "", "", errNoAddress
	}
	if link := r.reconnectsByNode[replica]; link > 0 {
		return address, address + "#" + strconv.Itoa(link), nil
	}
	return address, address, nil
}

func (r *addressRegistry) reconnect(node uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reconnectsByNode[node]++
}

// Close has nothing to close.
func (r *addressRegistry) Close() error { return nil }
