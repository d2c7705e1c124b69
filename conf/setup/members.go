package setup

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/redoubt-db/redoubt/acl"
)

// prepareMembers brings the files of all hosts up to date, since each names the voters and the
// revoked keys. A folder that was deleted comes back only if its host is named, or needs a new CA.
func (g *group) prepareMembers() error {
	for _, host := range g.hosts() {
		isNamed := slices.Contains(g.request.Hosts, host)
		if _, err := os.Stat(g.files.path(host)); !isNamed && g.request.CAStep == 0 && errors.Is(err, fs.ErrNotExist) {
			continue
		}
		err := g.prepareMember(host)
		if err == nil && (isNamed || g.replacesKeys) {
			err = g.prepareCertificate(host)
		}
		if err != nil {
			return err
		}
	}
	return g.prepareHAProxy()
}

// prepareCopyScript writes the commands that give every member its current confFile.
func (g *group) prepareCopyScript() error {
	if g.IsHere {
		return nil
	}
	var text bytes.Buffer
	text.WriteString("# Copies each member's " + confFile + " to its machine. Each run of redoubt init rewrites this file.\n")
	p := stepPrinter{w: &text, dir: g.request.Dir}
	for _, host := range g.hosts() {
		if _, err := os.Stat(g.files.path(host)); err == nil || slices.Contains(g.request.Hosts, host) || g.request.CAStep != 0 {
			p.printCopy(host, []string{confFile}, slices.Contains(g.MayLackUsers, host))
		}
	}
	g.files.add(copyScriptFile, text.Bytes(), secretMode)
	return nil
}

func (g *group) prepareMember(host string) error {
	values := g.memberValues(host)
	text, err := fill(confFile, values)
	if err == nil {
		err = g.update(filepath.Join(host, confFile), text, secretMode)
	}
	if err == nil && !values.IsLocal {
		err = g.prepareUsers(host, values)
	}
	if err != nil {
		return err
	}
	return g.update(filepath.Join(host, caCertFile), g.authority.certText, publicMode)
}

// prepareUsers gives a voter the users with which it could found the group again. It never rewrites
// them, since a member would take that for an edit.
func (g *group) prepareUsers(host string, values *configValues) error {
	name := filepath.Join(host, usersFile)
	if _, err := os.Stat(g.files.path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if !g.result.IsFirstRun {
		password, err := g.readPassword(passwordFile)
		if err == nil { // it may have been changed
			values.PasswordHash = acl.HashPassword([]byte(password))
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if g.Hashes[name] == "" && !slices.Contains(g.result.Added, host) {
		g.MayLackUsers = union(g.MayLackUsers, []string{host})
		g.result.Rewritten = append(g.result.Rewritten, filepath.Join(host, confFile)) // the two are copied together
	}
	text, err := fill(usersFile, values)
	g.write(name, text, secretMode)
	return err
}

// prepareCertificate keeps a member's key, so that a renewal replaces only one file.
func (g *group) prepareCertificate(host string) error {
	certName, keyName := filepath.Join(host, certFile), filepath.Join(host, keyFile)
	if _, isEdited, err := g.current(certName); err != nil || isEdited {
		return err
	}
	isAdded := slices.Contains(g.result.Added, host)
	key, err := readKey(g.files.path(keyName))
	if errors.Is(err, fs.ErrNotExist) || g.replacesKeys {
		var text []byte
		key, text, err = newKey()
		g.files.add(keyName, text, secretMode)
		if !isAdded {
			g.recordFormerKeys(host)
			g.result.Rewritten = append(g.result.Rewritten, keyName)
		}
	}
	if err != nil {
		return err
	}
	names := []string{host}
	if slices.Contains(g.Voters, host) {
		names = slices.Concat(names, g.Names)
	}
	text, err := g.authority.issue(key, append(names, "127.0.0.1", "localhost"), g.request.Now) // of HAProxy on an application's machine
	if err != nil {
		return err
	}
	g.write(certName, text, publicMode)
	if !isAdded {
		g.result.Renewed = append(g.result.Renewed, host)
	}
	return nil
}

func (g *group) recordFormerKeys(host string) {
	if g.FormerKeys == nil {
		g.FormerKeys = map[string][]string{}
	}
	g.FormerKeys[host] = union(g.FormerKeys[host], g.keysOf(host))
}
