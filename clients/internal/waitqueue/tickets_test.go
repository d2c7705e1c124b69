package waitqueue

import (
	"slices"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/waitorder"
)

// A client that needs several elements at once cannot take a single one. If it were reported, the
// workers of other members would leave each job to it for YieldTimeMax.
func TestClientThatNeedsSeveralElementsIsNotReported(t *testing.T) {
	w := newSet(t)
	w.lastWaiterSeq = uint64(time.Now().Add(time.Hour).UnixNano()) // the clock stands still
	exactlyTwo := &Waiter[int]{Keys: []string{"a"}, ElementsMin: 2, ElementsMax: 2}
	upToThree := &Waiter[int]{Keys: []string{"a"}, ElementsMin: 1, ElementsMax: 3}
	w.Register(exactlyTwo)
	w.Register(upToThree)
	w.lastWaiterSeq += uint64(2 * reportedAgeMin)
	got := w.order.collect(false)[waitorder.IDOf(0, 0, "a", "")]
	if want := []waitorder.Ticket{{ArrivalNanos: int64(upToThree.arrivalSeq), Elements: 3}}; !slices.Equal(got, want) {
		t.Errorf("the report has %v, want %v", got, want)
	}
}
