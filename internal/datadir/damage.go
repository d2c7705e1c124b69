package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// ErrDamaged means that a file of a node is missing, or has other bytes than were written. Wrong
// permissions, a full disk and a newer format are not damage: the data is still there.
var ErrDamaged = errors.New("the data directory is damaged")

type damageError struct{ reason, advice string }

func (e damageError) Error() string { return e.reason + "; " + e.advice }
func (damageError) Unwrap() error   { return ErrDamaged }

// DamageError returns an ErrDamaged with the reason, and with what the operator can do.
func DamageError(dir, reason string) error {
	advice := "restore it from a backup"
	if IsMember(dir) {
		advice = "run redoubt repair, which gets the data from the other members; restore it from a backup only if they are lost too"
	}
	return damageError{reason, fmt.Sprintf("check the disk of %s, and %s", dir, advice)}
}

// DamageReason returns the text of an ErrDamaged without the advice.
func DamageReason(err error) string {
	var damage damageError
	if errors.As(err, &damage) {
		return damage.reason
	}
	return err.Error()
}

// IsMember reports whether the node in dir knows of other members.
func IsMember(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, Members))
	return !errors.Is(err, os.ErrNotExist)
}

// MarkDamaged makes CheckDamage refuse the directory from now on, with the reason.
func MarkDamaged(dir, reason string) error {
	return WriteAtomic(filepath.Join(dir, Damaged), []byte(reason+"\n"))
}

// CheckDamage returns an ErrDamaged for a directory that was found damaged. Otherwise a server
// would serve from it until a client reads the damaged part, exit, and be restarted by its
// supervisor, over and over.
func CheckDamage(dir string) error {
	path := filepath.Join(dir, Damaged)
	reason, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot read the data directory: %w; check its owner and permissions", err)
	}
	err = DamageError(dir, fmt.Sprintf("data directory %s was found damaged: %s", dir, strings.TrimSpace(string(reason))))
	if IsMember(dir) { // it must not vote if it has lost entries
		return err
	}
	return fmt.Errorf("%w; to start nevertheless, for what can be read still, remove %s", err, path)
}
