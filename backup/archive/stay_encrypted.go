package archive

import (
	"context"
	"errors"
	"slices"

	"github.com/redoubt-db/redoubt/sm"
)

var errNoRecipients = errors.New("the backup is encrypted, and this member has no backup-recipients, so it uploads nothing: " +
	"set them, or end the encryption with backup-recipients none")

// checkEncryption returns errNoRecipients if a new leader would add plain text to an encrypted
// backup. The newest object that can be read says whether it is one. If there is none, the settings
// of the other voters do.
func (c *uploadChain) checkEncryption(ctx context.Context) error {
	u := c.uploader
	if u.settings.Recipients != "" || u.settings.EndsEncryption || u.recipientsWereCleared {
		return nil
	}
	newest := c.tipHeader
	if newest == nil {
		var err error
		if newest, err = c.group.newestReadable(ctx); err != nil {
			return err
		}
	}
	if newest != nil && newest.Recipients != "" || newest == nil && u.settings.otherVoterEncrypts {
		return errNoRecipients
	}
	return nil
}

// newestReadable returns nil if no object has an intact header.
func (g groupStore) newestReadable(ctx context.Context) (*objectHeader, error) {
	c, err := g.catalog(ctx)
	if err != nil {
		return nil, err
	}
	for _, o := range slices.Backward(c.objects) {
		if h, err := g.header(ctx, &o); !isDamage(err) && !errors.Is(err, sm.ErrNewer) {
			return &h, err
		}
	}
	return nil, nil
}
