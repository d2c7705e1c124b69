package clients

import (
	"slices"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/waitorder"
)

// A client that needs several elements at once cannot take a single one. If it were reported, the
// workers of other members would leave each job to it for yieldTimeMax.
func TestClientThatNeedsSeveralElementsIsNotReported(t *testing.T) {
	w, s := newBlockedClients(t), &Session{loop: &loop{}}
	w.lastWaiterSeq = uint64(time.Now().Add(time.Hour).UnixNano()) // the clock stands still
	exactlyTwo := &waiter{session: s, keys: []string{"a"}, elementsMin: 2, elementsMax: 2}
	upToThree := &waiter{session: s, keys: []string{"a"}, elementsMin: 1, elementsMax: 3}
	w.register(exactlyTwo)
	w.register(upToThree)
	w.lastWaiterSeq += uint64(2 * reportedAgeMin)
	got := w.order.collect(false)[waitorder.IDOf(0, 0, "a", "")]
	if want := []waitorder.Ticket{{ArrivalNanos: int64(upToThree.arrivalSeq), Elements: 3}}; !slices.Equal(got, want) {
		t.Errorf("the report has %v, want %v", got, want)
	}
}
