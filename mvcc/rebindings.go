package mvcc

import "fmt"

// Rebinding is a flush of one database, or a swap of two.
type Rebinding struct {
	MainRev       uint64
	IsSwap        bool
	Database      uint32
	OtherDatabase uint32 // of a swap
}

// Rebindings returns the flushes and swaps after the revision from, in order. It reads all records
// after from, which must not be below the snapshot's compacted revision.
func (sn *Snapshot) Rebindings(from uint64) (list []Rebinding, err error) {
	st, err := sn.state()
	if err != nil {
		return nil, err
	}
	isSwapOpen := false // a swap has one record for each database
	err = sn.rows.eachRecord(from+1, st.revision, func(rev Revision, b []byte) error {
		if len(b) < 2 || b[1] != kindBind {
			return nil
		}
		var r diskRecord
		if err := r.decode(rev, b); err != nil {
			return fmt.Errorf("record %v: %w", rev, err)
		}
		if isSwapOpen {
			list[len(list)-1].OtherDatabase, isSwapOpen = r.database, false
			return nil
		}
		isSwapOpen = r.droppedKeyspace == 0
		list = append(list, Rebinding{MainRev: rev.Main, IsSwap: isSwapOpen, Database: r.database})
		return nil
	})
	return list, err
}
