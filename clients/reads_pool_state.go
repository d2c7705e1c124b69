package clients

import (
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// poolReadState has the buffers of reads on the pool. They are reused, since Go's heap is small,
// and collecting their garbage would take a third of the time.
type poolReadState struct {
	call         command.ReadCall
	view         keyspace.View
	shortReplies []byte // of one batch
}

// encode returns a reply in pieces. A short one is valid until the next batch.
func (st *poolReadState) encode(v resp.Value, p resp.Protocol) [][]byte {
	if v.Longer(readFlushBytes) {
		st.call = command.ReadCall{} // the pieces may be its buffers
		return v.Pieces(p)
	}
	from := len(st.shortReplies)
	st.shortReplies = v.Append(st.shortReplies, p)
	return [][]byte{st.shortReplies[from:]}
}

// forgetReads drops the references to arguments and loaded values.
func (st *poolReadState) forgetReads() {
	st.call.Reset(nil, nil, 0)
	st.view = keyspace.View{}
}
