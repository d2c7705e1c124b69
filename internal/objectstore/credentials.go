package objectstore

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/redoubt-db/redoubt/internal/textfile"
)

// Credentials come from a file or the environment, unless the address names a role. A chain of
// providers, as SDKs have, would query the metadata service of a cloud without being asked to.
const (
	accessKeyName    = "AWS_ACCESS_KEY_ID"
	secretKeyName    = "AWS_SECRET_ACCESS_KEY"
	sessionTokenName = "AWS_SESSION_TOKEN"

	credentialsFileMax = 64 << 10 // bytes
)

type staticCredentials struct{ accessKey, secretKey, sessionToken string }

func loadCredentials(file string) (staticCredentials, error) {
	if file == "" {
		c := staticCredentials{os.Getenv(accessKeyName), os.Getenv(secretKeyName), os.Getenv(sessionTokenName)}
		if c.accessKey == "" || c.secretKey == "" {
			return c, errors.New("there are no credentials: name a credentials file, or set " + accessKeyName + " and " + secretKeyName)
		}
		return c, nil
	}
	f, err := os.Open(file)
	if err != nil {
		return staticCredentials{}, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, credentialsFileMax+1))
	if err != nil {
		return staticCredentials{}, err
	}
	c, err := parseCredentials(string(text))
	if err != nil {
		return c, fmt.Errorf("credentials file %s: %w", file, err)
	}
	return c, nil
}

// parseCredentials reads lines of the form NAME=VALUE. That covers both a shell's file of variables
// and ~/.aws/credentials with one profile. Other lines are ignored, and no error quotes the text.
func parseCredentials(text string) (c staticCredentials, err error) {
	if len(text) > credentialsFileMax {
		return c, fmt.Errorf("it has more than %d bytes", credentialsFileMax)
	}
	if text, err = textfile.Decode(text); err != nil {
		return c, err
	}
	fields := map[string]*string{accessKeyName: &c.accessKey, secretKeyName: &c.secretKey, sessionTokenName: &c.sessionToken}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimPrefix(strings.TrimSpace(line), "export "), "=")
		name = strings.ToUpper(strings.TrimSpace(name))
		switch field := fields[name]; {
		case field == nil:
		case *field != "":
			return staticCredentials{}, fmt.Errorf("it sets %s twice; it must have only one profile", name)
		default:
			*field = strings.Trim(value, " \t\"'")
		}
	}
	if c.accessKey == "" || c.secretKey == "" {
		return staticCredentials{}, errors.New("it needs the lines " + accessKeyName + "=... and " + secretKeyName + "=..., in UTF-8")
	}
	return c, nil
}

// redact removes the credentials from the text of an error. Some servers repeat them.
func (c staticCredentials) redact(text string) string {
	for _, secret := range []string{c.sessionToken, c.secretKey, c.accessKey} {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "(redacted)")
		}
	}
	return text
}
