package sm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// A Machine in memory keeps the file KEYLESS: a snapshot without keys, with the users, directives,
// members and slots. It is replaced whenever one of those changes, before the client gets its
// reply.
//
// After a restart, that snapshot is a placeholder: the node knows its group and its users, and the
// group can resume from it. No entry is ever applied to it. The leader's snapshot replaces it, or
// an empty state does if the leader sends its log from the beginning.
const (
	// KeylessName is that file, which is in the directory of the state.
	KeylessName = "KEYLESS"

	// savedIndexName is the meta row that marks a placeholder, with the index of its last change.
	savedIndexName = mvcc.TransientMetaPrefix + "saved-index"

	keylessRetryEntries = 64 // after which a failed write of the file is repeated
)

// keylessFile is what the goroutine that applies knows about that file.
type keylessFile struct {
	savedIndex    uint64 // 0 if there is no file
	sourceAddress string
	retryIndex    uint64 // 0 unless the last write has failed
	isPlaceholder bool   // of the current state
}

func isKeylessRow(name string) bool {
	return name == membersName || name == alarmsName || name == semanticsName || name == slotsName || keyspace.IsSettingsRow(name)
}

func (m *Machine) keylessPath() string { return m.diskFS().PathJoin(m.dir, KeylessName) }

// LoadKeyless replaces the state by the placeholder, if the directory has one. It returns the index
// of the last entry that has changed it, or else 0. It is called after Open, if the log is empty.
func (m *Machine) LoadKeyless() (savedIndex uint64, err error) {
	f, err := m.diskFS().Open(m.keylessPath())
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	defer f.Close()
	if err := m.Recover(f, nil); errors.Is(err, mvcc.ErrSnapshot) {
		return 0, fmt.Errorf("%w: %s: %w", ErrDamaged, m.keylessPath(), err)
	} else if err != nil {
		return 0, err
	}
	m.keyless.savedIndex, _ = binary.Uvarint(m.Space().Store.Meta(savedIndexName))
	return m.keyless.savedIndex, nil
}

// SaveKeyless writes the file if the Machine is in memory, and otherwise removes it. It must not
// overlap with Apply.
func (m *Machine) SaveKeyless() error {
	if !m.IsInMemory() {
		m.keyless.savedIndex = 0
		return m.diskFS().RemoveAll(m.keylessPath())
	}
	store := m.Space().Store
	meta, err := store.ReadMetas(isKeylessRow)
	if err != nil {
		return err
	}
	savedIndex, source := max(1, store.Applied()), m.replicationSource
	meta[savedIndexName] = binary.AppendUvarint(nil, savedIndex)
	meta[stateName] = (&machineState{logTimeMillis: m.LogTime()}).append(nil)
	if source.Active() { // without keys, it needs a full copy
		awaiting := ReplicationSource{Phase: ReplicationAwaiting, Address: source.Address, LeaderRunNumber: source.LeaderRunNumber}
		meta[sourceName] = awaiting.append(nil)
	}
	var snapshot bytes.Buffer
	if err := store.WriteKeyless(&snapshot, store.Revision(), meta); err != nil {
		return err
	}
	if err := m.diskMachine().replaceFile(KeylessName, snapshot.Bytes()); err != nil {
		return fmt.Errorf("save the users and settings: %w", err)
	}
	m.keyless = keylessFile{savedIndex: savedIndex, sourceAddress: m.activeSourceAddress()}
	return nil
}

func (m *Machine) activeSourceAddress() string {
	if !m.replicationSource.Active() {
		return ""
	}
	return m.replicationSource.Address
}

// updateKeyless is called after a commit or a snapshot. A full disk does not stop a Machine in
// memory, since that would cost its keys too.
func (m *Machine) updateKeyless(hasChanged bool) {
	k, applied := &m.keyless, m.lastExecutedIndex
	isDue := k.savedIndex > 0
	if m.IsInMemory() {
		isDue = hasChanged || k.sourceAddress != m.activeSourceAddress() && k.retryIndex == 0 || k.retryIndex > 0 && applied >= k.retryIndex
	}
	if !isDue || applied == 0 || applied < k.savedIndex {
		return
	}
	if err := m.SaveKeyless(); err != nil && m.o.StoreOptions.OnFileError != nil {
		k.retryIndex = applied + keylessRetryEntries
		m.o.StoreOptions.OnFileError(err)
	}
}

// dropPlaceholder makes the state that from which a log begins.
func (m *Machine) dropPlaceholder() error {
	var empty bytes.Buffer
	if err := m.Space().Store.WriteKeyless(&empty, 0, nil); err != nil {
		return err
	}
	return m.Recover(&empty, nil)
}
