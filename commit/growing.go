package commit

import "github.com/redoubt-db/redoubt/sm"

// SubmitGrowing is SubmitFor for a client's write that may add so many bytes to the data. It makes room for them, as the event loops do for their
// writes. The caller has asked Guard and JudgeRoom.
func (w *Writer) SubmitGrowing(client string, db uint32, args [][]byte, grows int64, done Decided) {
	claim := w.Claim(nil, grows)
	batch := w.Open(sm.RequestSize(args), w.MakeRoom(claim, 1))
	w.credit(batch, client)
	batch.Body = sm.AppendCommand(batch.Body, db, args)
	expect(batch, done)
	w.Done(batch, claim)
}
