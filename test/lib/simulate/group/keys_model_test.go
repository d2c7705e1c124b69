package group

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file is the model of "a key is gone only for a reason that the manual gives". The operator
// keeps two keys of each class: one that is on all disks, and one that is written just before a
// fault.

const (
	databases          = 3
	smallDatabase      = 1
	smallDatabaseLimit = "1 2mb"
	unsyncedMax        = 110 * time.Millisecond // the manual's 100 ms, and the network's delay
)

type key struct {
	db               int
	hasTTL, isRecent bool
}

func (k key) name() string { return fmt.Sprintf("key:ttl=%v:recent=%v", k.hasTTL, k.isRecent) }

func allKeys() (keys []key) {
	for db := range databases {
		keys = append(keys, key{db, false, false}, key{db, true, false}, key{db, false, true}, key{db, true, true})
	}
	return keys
}

// isEvictable takes the values of the settings model.
func (k key) isEvictable(values map[string]string) bool {
	db, policy, list := strconv.Itoa(k.db), values["maxmemory-policy"], values["evict-databases"]
	hasLimit := values["maxmemory"] != "0" || values["max-data-size"] != "0"
	hasLimit = hasLimit || slices.Contains(strings.Fields(values["database-maxmemory"]), db) // no size is that small
	isListed := list == "" || slices.Contains(strings.Split(list, ","), db)
	return hasLimit && isListed && (strings.HasPrefix(policy, "allkeys-") || strings.HasPrefix(policy, "volatile-") && k.hasTTL)
}

type keyModel struct {
	values  map[key]string     // "" is a missing key
	history map[key][]oldValue // since the last check
	loss    loss               // until the next check
}

type oldValue struct {
	value      string
	replacedAt time.Duration
}

// loss is what the manual lets a step do to keys.
type loss struct {
	ofRecentWrites, ofAllKeys bool
	since                     time.Duration // writes that were acknowledged earlier are not recent
	count                     int           // how often keys may go back: once more for each further fault
	isInSmallDatabase         bool          // the keys of other databases stay
	// evictableBy is not nil if keys may be dropped: those that all these settings and the later
	// ones may evict. Such a key never has an old value.
	evictableBy []map[string]string
	// These have the settings of edits that need not count.
	mayProtect, mayEvict []map[string]string
}

// writeKeys gives the recent keys or the others new values. It deletes some.
func (o *operator) writeKeys(m *machine, isRecent bool) {
	model := &o.keys
	if model.values == nil {
		model.values = map[key]string{}
		model.history = map[key][]oldValue{}
	}
	previous := maps.Clone(model.values)
	var commands [][]string
	value := o.newName("value")
	for _, k := range allKeys() {
		if k.isRecent != isRecent {
			continue
		}
		args := []string{"SET", k.name(), value}
		model.values[k] = value
		if k.hasTTL {
			args = append(args, "EX", "100000")
		}
		if previous[k] != "" && isRecent && o.oneIn(4) {
			args, model.values[k] = []string{"DEL", k.name()}, ""
		}
		commands = append(commands, []string{"SELECT", strconv.Itoa(k.db)}, args)
	}
	o.clients.watchKeys(nil)
	o.mustPipeline(m, append(commands, []string{"SELECT", "0"})...)
	for k, value := range model.values {
		if value != previous[k] {
			model.history[k] = append(model.history[k], oldValue{previous[k], o.world.Now()})
		}
	}
	o.clients.watchKeys(model.values)
}

// checkKeys reads all keys at all members. Then it writes those again that are gone.
func (o *operator) checkKeys() {
	model, isAnyMissing := &o.keys, false
	var commands [][]string
	for _, k := range allKeys() {
		commands = append(commands, []string{"SELECT", strconv.Itoa(k.db)}, []string{"GET", k.name()}, []string{"TTL", k.name()})
	}
	o.clients.watchKeys(nil)
	o.checkLists()
	for _, s := range o.clients.takeSurprises() {
		o.checkValue(s.address+", during the step,", s.key, s.value)
	}
	for _, m := range o.machines() {
		replies := o.mustPipeline(m, append(commands, []string{"SELECT", "0"})...)
		for i, k := range allKeys() {
			got, ttl := replies[3*i+1].Text, replies[3*i+2].Int
			o.checkValue(m.IP, k, got)
			if got != "" && k.hasTTL != (ttl > 0) {
				o.failf("a key keeps its deadline: %s has the TTL %d for %s in database %d", m, ttl, k.name(), k.db)
			}
			if model.values != nil {
				model.values[k] = got
			}
			isAnyMissing = isAnyMissing || got == ""
		}
		model.loss = loss{} // the other members must agree
	}
	if isAnyMissing {
		m := pick(o, o.machines()...)
		o.writeKeys(m, false)
		o.writeKeys(m, true)
	}
	o.clients.watchKeys(model.values)
	o.world.Advance(300 * time.Millisecond) // for the disks of all members
	clear(model.history)
}

func (o *operator) checkValue(node string, k key, got string) {
	if allowed := o.keys.allowed(k, o.settings.values); !slices.Contains(allowed, got) {
		o.failf("a key is gone or old only for a reason: %s has %q for %s in database %d, want one of %q",
			node, got, k.name(), k.db, allowed)
	}
}

func (model *keyModel) allowed(k key, settings map[string]string) []string {
	values := []string{model.values[k]}
	mayBeGone, mayBeOld := model.loss.permits(k, settings)
	if mayBeGone {
		values = append(values, "")
	}
	for _, old := range model.history[k] {
		if mayBeOld && old.replacedAt >= model.loss.since {
			values = append(values, old.value)
		}
	}
	return values
}

// permits takes the settings after the step.
func (l *loss) permits(k key, settings map[string]string) (mayBeGone, mayBeOld bool) {
	protects := func(settings map[string]string) bool { return !k.isEvictable(settings) }
	mayBeDropped := l.evictableBy != nil && !protects(settings) && !slices.ContainsFunc(l.evictableBy, protects)
	mayBeGone = mayBeDropped && (!l.isInSmallDatabase || k.db == smallDatabase) || l.ofAllKeys ||
		slices.ContainsFunc(l.mayEvict, k.isEvictable)
	return mayBeGone, l.ofRecentWrites && (!mayBeDropped || slices.ContainsFunc(l.mayProtect, protects))
}

// checkLists judges what the clients' keys have lost.
func (o *operator) checkLists() {
	l := &o.keys.loss
	counts := map[string]int{}
	mayBeGone, mayBeOld := l.permits(key{}, o.settings.values)
	for _, lost := range o.clients.takeLosses() {
		if !(mayBeGone && lost.IsEmptied || mayBeOld && lost.SeenAt >= l.since) {
			o.failf("a key is gone or old only for a reason: %+v; it may be gone: %v, or lack the writes since %v: %v",
				lost, mayBeGone, l.since, mayBeOld)
		}
		counts[lost.Key] += lost.Count
		if counts[lost.Key] > l.count {
			o.failf("no read is stale: %s has gone back %d times after %d faults", lost.Key, counts[lost.Key], l.count)
		}
	}
}

// recently returns the time from which a fault that happens now may lose writes.
func (o *operator) recently() time.Duration { return o.world.Now() - unsyncedMax }

// allowLossOfWrites lets a group lose the writes since some time, but drop no keys.
func (o *operator) allowLossOfWrites(since time.Duration) {
	o.keys.loss = loss{ofRecentWrites: true, since: since, count: max(1, o.keys.loss.count)}
	o.clients.expectLoss()
}

// allowResume also lets it drop keys. The machines start with their data, so their edits protect
// keys.
func (o *operator) allowResume(since time.Duration, started []*machine) {
	s := &o.settings
	l := &o.keys.loss
	l.count = 0
	o.allowLossOfWrites(since)
	l.evictableBy = []map[string]string{s.edited(&machine{})}
	for _, m := range o.machines() {
		l.mayProtect = append(l.mayProtect, s.edited(m))
		isCertain := true
		for _, e := range m.edits {
			isCertain = isCertain && !e.mayCount
		}
		if isCertain && m.role == voter && m.shard.isFirst && slices.Contains(started, m) {
			l.evictableBy = append(l.evictableBy, s.edited(m))
		}
	}
}
