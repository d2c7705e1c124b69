package archive

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/redoubt-db/redoubt/backup/internal/compress"
)

const secretText = "a value that must not leave the node"

func newIdentity(t testing.TB) *age.X25519Identity {
	//lint:ignore SA1019 This is the kind of key that users have.
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	return identity
}

func encryptedObject(t testing.TB, recipients string) []byte {
	var out bytes.Buffer
	err := writeObject(&out, &objectHeader{Group: 7, To: at(10)}, recipients, compress.Fast, func(w io.Writer) error {
		_, err := io.WriteString(w, secretText)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func readEncrypted(object []byte, identities ...age.Identity) (text string, err error) {
	d := download{group: groupStore{groupID: 7}, object: &backupObject{isBase: true, to: at(10)}, identities: identities,
		open: func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(object)), nil }, onBytesRead: func(int) {}}
	err = d.read(func(_ *objectHeader, body io.Reader) error {
		content, err := io.ReadAll(body)
		text = string(content)
		return err
	})
	return text, err
}

func TestEncryption(t *testing.T) {
	first, second := newIdentity(t), newIdentity(t)
	object := encryptedObject(t, first.Recipient().String()+" "+second.Recipient().String())
	_, body, err := readObject(bytes.NewReader(object), 7, &backupObject{isBase: true, to: at(10)})
	if err != nil {
		t.Fatal(err)
	}
	if stored, err := io.ReadAll(body); err != nil || bytes.Contains(stored, []byte(secretText[:8])) {
		t.Errorf("without a key the body is %q, %v", stored, err)
	}
	for _, identity := range []age.Identity{first, second} {
		if text, err := readEncrypted(object, newIdentity(t), identity); text != secretText || err != nil {
			t.Errorf("with a key the body is %q, %v", text, err)
		}
	}
	if _, err := readEncrypted(object); !errors.Is(err, errNoKey) {
		t.Errorf("without a key: %v", err)
	}
	if _, err := readEncrypted(object, newIdentity(t)); err == nil || !strings.Contains(err.Error(), "for other keys") {
		t.Errorf("with another key: %v", err)
	}
	for i := len(encryptedMagic); i < len(object); i++ {
		changed := bytes.Clone(object)
		changed[i] ^= 1
		for _, damaged := range [][]byte{changed, object[:i]} {
			if _, err := readEncrypted(damaged, first); !isDamage(err) {
				t.Fatalf("damage at byte %d of %d: %v", i, len(object), err)
			}
		}
	}
}

func FuzzEncryptedObject(f *testing.F) {
	identity := newIdentity(f)
	f.Add(encryptedObject(f, identity.Recipient().String()))
	f.Fuzz(func(t *testing.T, object []byte) {
		if text, err := readEncrypted(object, identity); err == nil && text != secretText {
			t.Errorf("a changed object is read as %q", text)
		}
	})
}

func TestDamageIsNotTakenForWrongKey(t *testing.T) {
	object := encryptedObject(t, newIdentity(t).Recipient().String())
	object[len(object)-1] ^= 1
	for _, err := range []error{
		errOf(readEncrypted(object, newIdentity(t))), errOf(decrypt(strings.NewReader("no header\n"), []age.Identity{newIdentity(t)})),
	} {
		if !isDamage(err) {
			t.Errorf("got %v, want damage", err)
		}
	}
}

func TestInvalidKeyIsNotQuoted(t *testing.T) {
	file := filepath.Join(t.TempDir(), "keys")
	wantError(t, os.WriteFile(file, []byte(secretText), 0o600), "<nil>")
	if _, err := loadIdentities(file); fmt.Sprint(err) != file+" must have private keys of age, one per line, without a passphrase" {
		t.Errorf("loadIdentities = %v", err)
	}
}
