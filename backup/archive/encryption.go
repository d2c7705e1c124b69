package archive

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"filippo.io/age"

	"github.com/redoubt-db/redoubt/backup/internal/compress"
)

// Nodes have only public keys, yet a new leader has to read the header of the newest object. So the
// header stays readable, and only the body is encrypted, in the format of age:
//
//	encryptedMagic, compressed(header, encrypted(compressed(body)))
//
// The outer stream saves no space. Its checksum lets redoubt check work without the private key.

// errNoKey is returned for an encrypted object if the Reader has no keys.
var errNoKey = errors.New("the backup is encrypted: name the file with its private key in --identity-file")

// recipientsDigest identifies a set of public keys. It is empty if there are none.
func recipientsDigest(recipients string) string {
	keys := strings.Fields(recipients)
	if len(keys) == 0 {
		return ""
	}
	slices.Sort(keys)
	sum := sha256.Sum256([]byte(strings.Join(slices.Compact(keys), " ")))
	return fmt.Sprintf("%x", sum[:8])
}

func writeEncrypted(w io.Writer, recipients string, level compress.Level, body func(io.Writer) error) error {
	//lint:ignore SA1019 Users have X25519 keys, and Debian's age-keygen makes no others.
	keys, err := age.ParseRecipients(strings.NewReader(strings.Join(strings.Fields(recipients), "\n")))
	if err != nil {
		return err
	}
	out, err := age.Encrypt(w, keys...)
	if err != nil {
		return err
	}
	if err := writeCompressed(out, level, body); err != nil {
		return err
	}
	return out.Close()
}

// loadIdentities reads the private keys in a file as age-keygen writes it.
func loadIdentities(file string) ([]age.Identity, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	identities, err := age.ParseIdentities(f)
	if err != nil { // it may quote a key
		return nil, fmt.Errorf("%s must have private keys of age, one per line, without a passphrase", file)
	}
	return identities, nil
}

// decrypt returns the content of a body.
func decrypt(body io.Reader, identities []age.Identity) (io.Reader, error) {
	if len(identities) == 0 {
		return nil, errNoKey
	}
	source := &errorRecorder{r: body}
	decrypted, err := age.Decrypt(source, identities...)
	var noMatch *age.NoIdentityMatchError
	if errors.As(err, &noMatch) {
		if _, err := io.Copy(io.Discard, source); err != nil { // damage is not a wrong key
			return nil, err
		}
		return nil, errors.New("the backup is encrypted for other keys than those in --identity-file")
	} else if err != nil {
		return nil, source.explain(err)
	}
	return compress.NewReader(decryptedReader{decrypted, source})
}

// errorRecorder tells the errors of a source from those of the code that reads it.
type errorRecorder struct {
	r   io.Reader
	err error // other than io.EOF
}

func (e *errorRecorder) Read(p []byte) (int, error) {
	n, err := e.r.Read(p)
	if err != nil && err != io.EOF {
		e.err = err
	}
	return n, err
}

// explain returns the cause of an error of the decryption.
func (e *errorRecorder) explain(err error) error {
	if e.err != nil {
		return e.err
	}
	return fmt.Errorf("%w: %v", errDamaged, err)
}

type decryptedReader struct {
	r      io.Reader
	source *errorRecorder
}

func (d decryptedReader) Read(p []byte) (int, error) {
	n, err := d.r.Read(p)
	if err != nil && err != io.EOF {
		err = d.source.explain(err)
	}
	return n, err
}
