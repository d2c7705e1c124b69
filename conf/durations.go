package conf

import (
	"strconv"
	"time"
)

// Milliseconds.
const (
	second = 1000
	minute = 60 * second
	hour   = 60 * minute
)

// retentionDelay is how long deletion waits after a change of backup-retention that may be a
// mistake. It gives an operator the time to see the warning.
const retentionDelay = 24 * time.Hour

// needsUnit reports whether a Duration in milliseconds is more likely a number of seconds, hours or
// days, judging by the size of its default. Round numbers are not: that is how CONFIG GET and
// CONFIG REWRITE show a value like 30m.
func (d *Directive) needsUnit(millis int64) bool {
	usual, _ := parseDuration(d.Default)
	switch {
	case d.Kind != Duration || millis == 0:
		return false
	case usual >= hour:
		return millis%minute != 0
	case usual >= minute:
		return millis%second != 0
	case usual > 0 && d.Default == strconv.FormatInt(usual, 10): // the reference gives it in milliseconds
		return millis < 100
	}
	return millis < second
}

// BackupRetention returns the retention of the continuous backup that is in force at a time; 0
// deletes nothing. A backup-retention that probably lacks its unit counts as at least the default.
func (v *View) BackupRetention(now time.Time) time.Duration {
	if now.Unix() < v.Int("backup-keep-until") {
		return 0
	}
	value := v.read("backup-retention")
	if value.lacksUnit {
		d, _ := v.Lookup("backup-retention")
		usual, _ := parseDuration(d.Default)
		value.number = max(value.number, usual)
	}
	return time.Duration(value.number) * time.Millisecond
}

// mustPostponeDeletion reports whether next has a shorter backup-retention than v that should not
// take effect at once.
func (v *View) mustPostponeDeletion(next *View, by changeRequester) bool {
	old, now := v.read("backup-retention"), next.read("backup-retention")
	isShorter := now != old && now.number != 0 && (old.number == 0 || old.lacksUnit || now.number < old.number)
	return isShorter && (now.lacksUnit || !v.mayChangeProtected(by))
}

// postponeDeletion raises backup-keep-until in a view that is not shared yet. It is a directive so
// that CONFIG REWRITE and a restart cannot end the wait.
func (v *View) postponeDeletion() {
	until := max(v.Int("backup-keep-until"), time.Now().Add(retentionDelay).Unix())
	v.values[v.catalog.indexByName["backup-keep-until"]] = directiveValue{canonicalText: strconv.FormatInt(until, 10), number: until}
}
