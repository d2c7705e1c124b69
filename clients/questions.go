package clients

import "slices"

// question is a ReadIndex request for the reads of one turn: may this node answer them?
type question struct {
	turn *readTurn // nil once the turn has run
	err  error     // the request failed, but the turn has to wait for an earlier one
}

// questions holds the questions whose turns have not run yet, in the order in which they were asked. A client that does not wait for replies may have reads in
// several turns, so the turns must run in this order. The answers may come in another order, for example if there was no leader for the first question but one
// for the second.
type questions struct{ list []*question }

func (q *questions) ask(t *readTurn) *question {
	a := &question{turn: t}
	q.list = append(q.list, a)
	return a
}

// answered takes the answer to a question, and runs the turns that can run now. If this node may answer a turn, it may also answer all earlier ones, since it has
// applied everything that was committed when they were asked.
//
//	questions 1 2 3 are open
//	2 succeeds: turns 1 and 2 run
//	1 succeeds: nothing is left to do
//	3 fails:    turn 3 runs with the error
func (q *questions) answered(a *question, err error, run func(*readTurn, error)) {
	if a.turn == nil {
		return
	}
	if a.err = err; err == nil {
		q.run(slices.Index(q.list, a)+1, nil, run)
	}
	for len(q.list) > 0 && q.list[0].err != nil {
		q.run(1, q.list[0].err, run)
	}
}

// all runs all turns. The caller has found that this node may read without asking.
func (q *questions) all(run func(*readTurn, error)) { q.run(len(q.list), nil, run) }

func (q *questions) run(n int, err error, run func(*readTurn, error)) {
	front := q.list[:n]
	q.list = q.list[n:]
	for i, a := range front {
		t := a.turn
		a.turn, front[i] = nil, nil
		run(t, err)
	}
}
