package conf

import (
	"errors"
	"io"
	"strings"

	"filippo.io/age"

	"github.com/redoubt-db/redoubt/internal/objectstore/location"
)

const backupPeriodMax = 100 * 365 * 24 * 3600 * 1000 // milliseconds; fits a time.Duration

// backupDirectives belong to the node, and not to the group: a restored copy of a group must not
// inherit where the original uploads.
func backupDirectives() []Directive {
	return []Directive{
		{Name: "backup-url", Kind: String, Unset: true, Scope: Node, Mutable: true, Protected: true, Sensitive: true, Meaning: Active,
			Summary: "Folder or `s3://bucket/prefix` for the [continuous backup](backups.md#continuous-backup). Give all members the " +
				"same one.", validate: validBackupURL},
		{Name: "backup-credentials-file", Kind: String, Unset: true, Scope: Node, Mutable: true, Protected: true, Meaning: Active,
			Summary: "File with the credentials of that bucket. If it is not set, they come from the environment."},
		{Name: "backup-recipients", Kind: String, Unset: true, Scope: Node, Mutable: true, Protected: true, Sensitive: true,
			Summary: "Public keys of age, separated by spaces, for which the continuous backup is [encrypted](backups.md#encryption). " +
				"`none` ends the encryption.",
			Meaning: Active, validate: validRecipients},
		{Name: "backup-interval", Kind: Duration, Min: 10, Max: 3600 * 1000, Default: "5s", Scope: Node, Mutable: true, Meaning: Active,
			Summary: "Time between two uploads of changes."},
		{Name: "backup-base-interval", Kind: Duration, Min: 100, Max: backupPeriodMax, Default: "24h", Scope: Node, Mutable: true,
			Meaning: Active, Summary: "Time between two base backups, which have all data."},
		{Name: "backup-retention", Kind: Duration, Max: backupPeriodMax, Default: "7d", Scope: Node, Mutable: true, Meaning: Active,
			Summary: "How far back the continuous backup can be restored. Objects that this does not need are deleted; 0 deletes none. " +
				"Give a unit, as in `30d`. Deletion may [wait for a day](backups.md#continuous-backup) after a change."},
		{Name: "backup-keep-until", Kind: Integer, Max: 1 << 37, Default: "0", Scope: Node, Mutable: true, Protected: true, Meaning: Active,
			Summary: "Unix time in seconds before which `backup-retention` deletes nothing."},
	}
}

func validBackupURL(value string) error {
	if value == "" {
		return nil
	}
	_, err := location.Parse(value)
	return err
}

// validRecipients does not quote the value, which may be a private key by mistake.
func validRecipients(value string) error {
	if value == "" || value == "none" {
		return nil
	}
	//lint:ignore SA1019 Users have X25519 keys, and Debian's age-keygen makes no others.
	keys, err := age.ParseRecipients(strings.NewReader(strings.Join(strings.Fields(value), "\n")))
	if err == nil {
		_, err = age.Encrypt(io.Discard, keys...) // it refuses to mix post-quantum keys with others
	}
	if err != nil || len(keys) != len(strings.Fields(value)) {
		return errors.New("it must be public keys of one kind, as age-keygen -y prints them")
	}
	return nil
}
