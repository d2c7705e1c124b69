package lifecycle

import (
	"fmt"
	"slices"
)

// This file has the local members of TestSequencesOfEvents.

// localMachine is an application's machine.
type localMachine struct {
	localNode
	intended *deployment // the last one that its join has named
}

func (d *deployment) joinList() (list []string) {
	if d.contacts == balanced {
		return []string{d.name}
	}
	for _, m := range d.machines {
		list = append(list, m.address)
	}
	return list
}

func (w *world) neighborOf(d *deployment) *deployment {
	return w.deployments[1-slices.Index(w.deployments, d)]
}

// launchLocal replaces the local member of a deployment by a new machine.
func (w *world) launchLocal(d *deployment) {
	n := &localMachine{intended: d}
	n.Address, n.Resumes, n.join = fmt.Sprint("app", w.newID()), d.isCache, d.joinList()
	n.ask = func(contact string) Answer {
		if m := w.reach(&machine{}, contact); m != nil {
			return Answer{Report: m.Report}
		}
		return Answer{Err: "timeout"}
	}
	n.onJoin = func(leader *Report) { w.checkLocalJoin(n, leader) }
	n.restart()
	d.local = n
	w.expectLocalServes(n, d)
}

func (w *world) checkLocalJoin(n *localMachine, leader *Report) {
	w.log("  %s %v goes from group %d to %d: %s", n.Address, n.join, n.GroupID, leader.GroupID, n.last.Reason)
	if n.State != Empty && !n.Resumes && leader.GroupID != n.GroupID {
		w.fail("a local member deletes the copy of a store: %s", n.Address)
	}
	if w.owners[leader.GroupID] == n.intended {
		return
	}
	// A cache that is gone from all known addresses looks like one that has lost all its disks.
	if slices.ContainsFunc(n.Members, func(m Member) bool { a := n.ask(m.Address); return a.hasData() && a.GroupID == n.GroupID }) {
		w.fail("a local member joins a neighbor: %s", n.Address)
	}
}

func (w *world) expectLocalServes(n *localMachine, d *deployment) {
	n.settle()
	if !n.serves(d.machines[0].GroupID) {
		w.fail("a local member does not serve its group: %s %v is in group %d: %s", n.Address, n.join, n.GroupID, n.last.Reason)
	}
}

// restartLocal does not edit join, whose addresses may belong to the neighbor by now.
func (w *world) restartLocal(d *deployment) {
	n := d.local
	n.settle()
	if !n.serves(d.machines[0].GroupID) { // the deployment was created again, or all its voters were replaced at once
		w.launchLocal(d)
		return
	}
	n.isRemoved = w.random.IntN(2) == 0
	if w.random.IntN(3) == 0 {
		w.log("%s is upgraded from 0.11.0", n.Address)
		n.confirmedJoin = ""
	}
	n.restart()
	w.expectLocalServes(n, d)
}

// editJoin restarts a local member with another list, perhaps as a new machine from its image.
func (w *world) editJoin(d *deployment) {
	n, neighbor := d.local, w.neighborOf(d)
	if w.random.IntN(2) == 0 {
		n.Address = fmt.Sprint("image", w.newID())
	}
	target := oneOf(w.random, nil, d, neighbor, neighbor)
	n.join = []string{"nowhere"}
	if target != nil {
		n.join, n.intended = target.joinList(), target
	}
	w.log("%s starts with %v", n.Address, n.join)
	n.restart()
	if target != neighbor {
		w.expectLocalServes(n, d)
		return
	}
	if w.random.IntN(2) == 0 {
		w.startWithoutNeighbor(n, d)
	}
	n.step()
	if n.State == Running {
		w.fail("a local member serves its old group after an edit: %s", n.Address)
	}
	if d.isCache && neighbor.isCache {
		w.expectLocalServes(n, neighbor)
	}
	w.launchLocal(d)
}

// startWithoutNeighbor starts a local member of d while its new list leads nowhere.
func (w *world) startWithoutNeighbor(n *localMachine, d *deployment) {
	neighbor := n.intended
	for _, m := range neighbor.machines {
		m.isCutOff = true
	}
	n.intended = d
	w.expectLocalServes(n, d)
	n.intended = neighbor
	for _, m := range neighbor.machines {
		m.isCutOff = false
	}
}
