package members

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"

	"github.com/redoubt-db/redoubt/internal/datadir"
)

// After a resume the other members give up their files, and with them the members' password. One
// that has no valid login for joining would be locked out of its own group. So it takes a ticket
// along, which it derives from the old group's key, and the new group admits that like join-user.
//
// A holder of that key could impersonate a member of the old group, so the ticket admits nobody
// else. The group stores only its hash, and a restored backup does not accept it.

// ticketFile is the content of the file TICKET, as JSON.
type ticketFile struct {
	Ticket    string   `json:"ticket"`
	Addresses []string `json:"addresses"` // of the new group; no other node gets the ticket
}

// ownTicket returns the ticket of this node's group for its successors, or "" without a key.
func (g *Group) ownTicket() string {
	if !g.Running() || !g.replica.Key().HasSecret() {
		return ""
	}
	return hex.EncodeToString(g.replica.Key().Prove("ticket", []byte(FormatID(g.replica.Cluster()))))
}

func hashTicket(ticket string) string {
	sum := sha256.Sum256([]byte(ticket))
	return hex.EncodeToString(sum[:16])
}

// AdmitsTicket reports whether a password is the ticket of a group from which this one has resumed.
func (l *Lifecycle) AdmitsTicket(password []byte) bool {
	return slices.Contains(l.loss.Load().Tickets, hashTicket(string(password)))
}

// takeTicket is called before this node gives up its files for the group of an answer.
func (l *Lifecycle) takeTicket(contact string, h *HelloReply) error {
	f := ticketFile{Ticket: l.g.ownTicket(), Addresses: []string{contact}}
	admitted := parseRecords(h.SharedDirectives, h.GroupID).loss.Tickets
	if l.ticketFor(contact) == f.Ticket || !slices.Contains(admitted, hashTicket(f.Ticket)) {
		return nil
	}
	for _, m := range h.Members {
		f.Addresses = append(f.Addresses, m.ClientAddress)
	}
	text, _ := json.Marshal(f)
	if err := datadir.WriteAtomic(filepath.Join(l.g.DataDir, datadir.Ticket), append(text, '\n')); err != nil {
		return err
	}
	l.ticket.Store(&f)
	return nil
}

// loadTicket ignores a damaged file, since the node may have a login.
func (l *Lifecycle) loadTicket() {
	text, err := os.ReadFile(filepath.Join(l.g.DataDir, datadir.Ticket))
	if err != nil {
		return
	}
	var f ticketFile
	err = json.Unmarshal(text, &f)
	if err == nil {
		l.ticket.Store(&f)
	}
}

// ticketFor returns the ticket that the node at an address may get, or "".
func (l *Lifecycle) ticketFor(address string) string {
	if f := l.ticket.Load(); f != nil && slices.Contains(f.Addresses, address) {
		return f.Ticket
	}
	return ""
}

// dropTicket is called when this node serves.
func (l *Lifecycle) dropTicket() {
	if l.ticket.Load() == nil {
		return
	}
	err := datadir.Remove(l.g.DataDir, datadir.Ticket)
	if err == nil { // otherwise the next call tries again
		l.ticket.Store(nil)
	}
}
