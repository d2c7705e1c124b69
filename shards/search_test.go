package shards

import (
	"testing"

	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/search"
)

func partReply(slots, definition string, statistics *search.Statistics) resp.Value {
	part := search.Part{Slots: slots, Definition: definition, Statistics: statistics}
	return resp.Bulk(part.Encode())
}

func TestSearchWithoutAllSlotsFails(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		f := first.forwarder()
		refusal := func() resp.Value {
			_, reply := f.Search(requestOf("FT.SEARCH i *"))
			return reply
		}
		first.answer("FT.", partReply("0-9", "", nil))
		second.answer("FT.", partReply("11-16383", "", nil))
		first.want(refusal(), string(movingReply.Text()))
		first.want(f.deleteDocuments(requestOf("FT.DROPINDEX i")), "TRYAGAIN slots are changing their shard; the index was kept")

		second.answer("FT.", resp.BulkString("damaged"))
		first.want(refusal(), errOf(search.DecodePart([]byte("damaged"))).Error())
		second.answer("", partReply("10-16383", "outdated", nil))
		first.want(refusal(), "cannot copy the definitions")
		first.markSilent(second.id)
		first.want(refusal(), errSilent.Error())
	})
}

func TestStatisticsOfReplacedIndexAreDiscarded(t *testing.T) {
	playSteps(t, func(first, second, _ stepNode) {
		const all = "0-16383"
		first.markSilent(second.id)
		first.answer("FT.SEARCH", partReply(all, "old", &search.Statistics{Documents: 1}), partReply(all, "new", nil),
			partReply(all, "new", &search.Statistics{Documents: 2}), partReply(all, "new", nil))
		e := requestOf("FT.SEARCH i word")
		if parts, _ := first.forwarder().Search(e); len(parts) != 1 || e.Statistics.Documents != 2 {
			t.Errorf("%d parts are ranked by %+v", len(parts), e.Statistics)
		}
	})
}
