package lua

import (
	"math"
	"math/bits"
)

// A Table has an array for the keys 1 to n and hash nodes for the rest. Scripts can observe its
// layout: pairs visits the array and then the nodes, and the length is whichever border a binary
// search finds. So both parts grow exactly as in Lua 5.1:
//
//   - Every key has a main position among the nodes, determined by its hash. Keys with the same
//     main position are chained.
//   - A new key whose main position is taken gets the last free node. But if the colliding key is
//     not in its own main position, that key moves instead.
//   - When no node is free, all keys are recounted. The array becomes the largest power of two of
//     which more than half is in use, and the nodes become the smallest power of two that holds the
//     rest.
//   - Removing a key sets its value to nil and leaves the node, so a script may remove keys while
//     it iterates.
type Table struct {
	objectHeader
	readOnly          bool
	absentMetamethods uint8  // metamethods that this table, used as a metatable, is known not to have
	objectID          uint32 // the table's hash as a key; an address would differ between machines
	freeNodeCursor    int32  // all nodes from here on are in use
	chargedState      *State // the state that is charged when the table grows; nil for none
	metatable         *Table
	arrayPart         []Value
	hashNodes         []hashNode // none, or a power of two
}

type hashNode struct {
	key, value     Value
	nextNodeOffset int32 // distance to the next node of the chain; 0 at its end
}

const (
	arrayBitsMax = 26 // an array has at most 2^26 slots, as in Lua

	freeChainLen     = 8 // nodes of a chain that a look-up may visit without a charge
	hashBytesPerStep = 4 // bytes of a string that are hashed in one step
)

func (t *Table) value() Value { return Value{object: &t.objectHeader} }

// Value is the table as a value.
func (t *Table) Value() Value { return t.value() }

// SetMetatable sets the metatable; nil removes it.
func (t *Table) SetMetatable(meta *Table) { t.metatable = meta }

// ReadOnly reports whether the table is read-only for scripts.
func (t *Table) ReadOnly() bool { return t.readOnly }

// SetReadOnly makes the table read-only for scripts, or writable again. Set and the other methods
// ignore it, so libraries have to check ReadOnly.
func (t *Table) SetReadOnly(yes bool) { t.readOnly = yes }

// Get returns the value of a key, without metamethods.
func (t *Table) Get(key Value) Value {
	switch key.Kind() {
	case KindNil:
		return Nil
	case KindNumber:
		return t.getNumber(key.float())
	case KindString:
		return t.getString(key.str())
	}
	if n := t.find(key); n != nil {
		return n.value
	}
	return Nil
}

// GetInt returns the value of an integer key.
func (t *Table) GetInt(i int) Value {
	if uint(i-1) < uint(len(t.arrayPart)) {
		return t.arrayPart[i-1]
	}
	if len(t.hashNodes) == 0 {
		return Nil
	}
	if n := t.find(Int(i)); n != nil {
		return n.value
	}
	return Nil
}

// GetText returns the value of a string key.
func (t *Table) GetText(key string) Value {
	if len(t.hashNodes) == 0 {
		return Nil
	}
	h := hashText(key)
	for n := &t.hashNodes[h&uint32(len(t.hashNodes)-1)]; ; n = n.after(t) {
		if n.key.isString() && n.key.str().text == key {
			return n.value
		}
		if n.nextNodeOffset == 0 {
			return Nil
		}
		t.chargeStrict(1)
	}
}

func (t *Table) getNumber(f float64) Value {
	if i := int(f); float64(i) == f && uint(i-1) < uint(len(t.arrayPart)) {
		return t.arrayPart[i-1]
	}
	if len(t.hashNodes) == 0 {
		return Nil
	}
	if n := t.find(Number(f)); n != nil {
		return n.value
	}
	return Nil
}

func (t *Table) getString(key *stringObject) Value {
	if p := t.lookup(key); p != nil {
		return *p
	}
	return Nil
}

// lookup returns the slot of a string key, or nil.
func (t *Table) lookup(key *stringObject) *Value {
	if len(t.hashNodes) == 0 {
		return nil
	}
	if key.hash == 0 {
		t.charge(len(key.text) / hashBytesPerStep)
	}
	if len(key.text) > freeCompareBytes {
		t.chargeKeyCompares(key)
	}
	i := key.sum() & uint32(len(t.hashNodes)-1)
	for visited := 0; ; visited++ {
		n := &t.hashNodes[i]
		if n.key.object == &key.objectHeader || n.key.isString() && n.key.str().equal(key) {
			t.chargeChain(visited)
			return &n.value
		}
		if n.nextNodeOffset == 0 {
			t.chargeChain(visited)
			return nil
		}
		i += uint32(n.nextNodeOffset)
	}
}

// charge charges the state that owns the table.
func (t *Table) charge(steps int) {
	if t.chargedState != nil {
		t.chargedState.Charge(steps)
	}
}

// chargeStrict is charge under the strict rules.
func (t *Table) chargeStrict(steps int) {
	if t.chargedState != nil {
		t.chargedState.ChargeStrict(steps)
	}
}

// chargeKeyCompares charges for the keys that a lookup of a long string has to read: other strings
// with the same length and hash.
func (t *Table) chargeKeyCompares(key *stringObject) {
	for n := t.mainPosition(key.value()); n.key.object != &key.objectHeader; n = n.after(t) {
		steps := 1
		if n.key.isString() {
			if o := n.key.str(); len(o.text) == len(key.text) && (o.hash == key.hash || o.hash == 0 || key.hash == 0) {
				steps += len(key.text)/compareBytesPerStep + max(len(key.text)-bytesCached, 0)/uncachedCompareBytesPerStep
			}
		}
		if t.chargeStrict(steps); n.nextNodeOffset == 0 {
			return
		}
	}
}

// chargeChain charges for visiting a long chain. A script could choose keys that all have the same
// main position.
func (t *Table) chargeChain(nodes int) {
	if nodes > freeChainLen {
		t.charge(nodes)
	}
}

// Set gives a key a value, without metamethods. The key must be neither nil nor NaN. As in Lua,
// even a nil takes a node for a new key.
func (t *Table) Set(key, value Value) { *t.slot(key) = value }

// SetInt sets the value of an integer key.
func (t *Table) SetInt(i int, value Value) {
	if uint(i-1) < uint(len(t.arrayPart)) {
		t.arrayPart[i-1] = value
		return
	}
	*t.slot(Int(i)) = value
}

// SetText sets the value of a string key.
func (t *Table) SetText(key string, value Value) { *t.slot(String(key)) = value }

// Append adds a value as the element after the last one.
func (t *Table) Append(value Value) { t.SetInt(t.Len()+1, value) }

// Slot returns a pointer to the value of a key, and adds the key if it is new. The pointer is valid
// until the table gets another key. The key must not be the name of a metamethod.
func (t *Table) Slot(key Value) *Value { return t.slot(key) }

// slot returns a pointer to the value of a key, and adds the key if it is new. The pointer is valid
// until the next new key.
func (t *Table) slot(key Value) *Value {
	t.absentMetamethods = 0
	if key.isNumber() {
		f := key.float()
		if i := int(f); float64(i) == f && uint(i-1) < uint(len(t.arrayPart)) {
			return &t.arrayPart[i-1]
		}
	}
	if n := t.find(key); n != nil {
		return &n.value
	}
	return t.insert(key)
}

// find returns the node of a key, or nil.
func (t *Table) find(key Value) *hashNode {
	if len(t.hashNodes) == 0 {
		return nil
	}
	if key.isString() && key.str().hash == 0 {
		t.charge(len(key.str().text) / hashBytesPerStep)
	}
	if key.isString() && len(key.str().text) > freeCompareBytes {
		t.chargeKeyCompares(key.str())
	}
	n := t.mainPosition(key)
	for visited := 0; ; visited++ {
		t.chargeStrict(2 * workOfProbe)
		if RawEqual(n.key, key) {
			t.chargeChain(visited)
			return n
		}
		if n.nextNodeOffset == 0 {
			t.chargeChain(visited)
			return nil
		}
		n = n.after(t)
	}
}

func (n *hashNode) after(t *Table) *hashNode { return &t.hashNodes[t.indexOf(n)+int(n.nextNodeOffset)] }

// mainPosition returns the node where a key belongs. Strings and booleans use the low bits of their
// hashes. The other kinds use the remainder of a division by an odd number, since the low bits of
// their hashes are often equal.
func (t *Table) mainPosition(key Value) *hashNode {
	size := uint32(len(t.hashNodes))
	var h uint32
	switch key.Kind() {
	case KindString:
		return &t.hashNodes[key.str().sum()&(size-1)]
	case KindBoolean:
		return &t.hashNodes[uint32(key.bits)&(size-1)]
	case KindNumber:
		if key.float() == 0 { // -0 is the same key
			return &t.hashNodes[0]
		}
		h = uint32(key.bits) + uint32(key.bits>>32)
	case KindTable:
		h = key.table().objectID
	case KindFunction:
		h = key.fn().objectID
	case KindThread:
		h = key.thread().objectID
	default:
		h = uint32(key.bits)
	}
	return &t.hashNodes[h%((size-1)|1)]
}

// insert adds a key that the table does not have.
func (t *Table) insert(key Value) *Value {
	t.charge(stepsNewKey)
	if key.isNumber() && key.bits == 1<<63 {
		key.bits = 0 // -0
	}
	if len(t.hashNodes) == 0 {
		return t.grow(key)
	}
	mainNode := t.mainPosition(key)
	if mainNode.value.IsNil() { // never used, or left by a removed key: then the chain through the node stays
		mainNode.key = key
		return &mainNode.value
	}
	free := t.freeNode()
	if free == nil {
		return t.grow(key)
	}
	if mainNode.key.isString() && mainNode.key.str().hash == 0 { // such a hash is computed each time
		t.chargeStrict(len(mainNode.key.str().text) / hashBytesPerStep)
	}
	if owner := t.mainPosition(mainNode.key); owner != mainNode {
		// The key in this node has another main position. It moves to the free node, and its chain
		// is relinked.
		before := owner
		for before.after(t) != mainNode {
			before = before.after(t)
			t.charge(1)
		}
		before.nextNodeOffset = int32(t.indexOf(free) - t.indexOf(before))
		*free = *mainNode
		if mainNode.nextNodeOffset != 0 {
			free.nextNodeOffset += int32(t.indexOf(mainNode) - t.indexOf(free))
		}
		*mainNode = hashNode{key: key}
		return &mainNode.value
	}
	at := int32(t.indexOf(free) - t.indexOf(mainNode))
	*free = hashNode{key: key}
	if mainNode.nextNodeOffset != 0 {
		free.nextNodeOffset = mainNode.nextNodeOffset - at
	}
	mainNode.nextNodeOffset = at
	return &free.value
}

// freeNode returns an unused node, searching from the last one down.
func (t *Table) freeNode() *hashNode {
	for t.freeNodeCursor > 0 {
		t.freeNodeCursor--
		if n := &t.hashNodes[t.freeNodeCursor]; n.key.IsNil() {
			return n
		}
	}
	return nil
}

// grow counts all keys and the new one, resizes the array and the nodes to fit them, and returns
// the slot of the new key.
func (t *Table) grow(key Value) *Value {
	var counts [arrayBitsMax + 1]int // counts[i]: integer keys above 2^(i-1), up to 2^i
	all, integers := 1, 0
	count := func(key Value) {
		if i := arrayIndex(key); i > 0 {
			counts[bits.Len(uint(i-1))]++
			integers++
		}
	}
	count(key)
	for i := range t.arrayPart {
		if !t.arrayPart[i].IsNil() {
			counts[bits.Len(uint(i))]++
			integers++
			all++
		}
	}
	for i := range t.hashNodes {
		if n := &t.hashNodes[i]; !n.value.IsNil() {
			count(n.key)
			all++
		}
	}
	size := 0
	inArray := 0
	below := 0
	for i := 0; i <= arrayBitsMax && 1<<i/2 < integers; i++ {
		below += counts[i]
		if counts[i] > 0 && below > 1<<i/2 {
			size, inArray = 1<<i, below
		}
	}
	if size <= len(t.arrayPart) { // otherwise the new elements have paid for the count
		t.chargeStrict(len(t.arrayPart) / valuesPerStep)
	}
	t.resize(size, all-inArray)
	return t.slot(key)
}

// arrayIndex returns the key if it is an integer that an array can have as an index, and otherwise
// 0.
func arrayIndex(key Value) int {
	if !key.isNumber() {
		return 0
	}
	f := key.float()
	if !(f >= 1 && f <= 1<<arrayBitsMax) || f != math.Floor(f) {
		return 0
	}
	return int(f)
}

// resize changes the number of slots in the array, allocates enough nodes for a number of keys, and
// reinserts the keys.
func (t *Table) resize(slots, keys int) {
	nodes := 0
	if keys > 0 {
		nodes = 1 << bits.Len(uint(keys-1))
	}
	if t.chargedState != nil {
		t.chargedState.Grow(max(slots-len(t.arrayPart), 0)*bytesSlot + nodes*bytesNode)
		t.chargedState.chargeAlloc(tableAllocFactor * (max(slots-len(t.arrayPart), 0)*bytesSlot + nodes*bytesNode))
	}
	oldArray, oldNodes := t.arrayPart, t.hashNodes
	if slots != len(oldArray) {
		t.arrayPart = make([]Value, slots)
		copy(t.arrayPart, oldArray)
	}
	t.hashNodes, t.freeNodeCursor = nil, int32(nodes)
	if nodes > 0 {
		t.hashNodes = make([]hashNode, nodes)
	}
	for i := slots; i < len(oldArray); i++ {
		if !oldArray[i].IsNil() {
			t.SetInt(i+1, oldArray[i])
		}
	}
	for i := len(oldNodes) - 1; i >= 0; i-- {
		if n := &oldNodes[i]; !n.value.IsNil() {
			*t.slot(n.key) = n.value
		}
	}
}
