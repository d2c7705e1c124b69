package setup

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
)

// A new CA takes three runs, so that any two members trust each other while their files are copied.
const (
	caTrustBoth = iota + 1 // ca.crt gets the new CA, whose key waits in nextCAKeyFile
	caRenew                // the new CA signs, and each member gets a new key
	caDropOld              // ca.crt loses the old CA
)

// advanceAuthority does a step toward a new CA. Repeating the last one only repeats its commands.
func (g *group) advanceAuthority() error {
	step := g.request.CAStep
	g.result.CAStep = step
	switch next := g.CAStep%caDropOld + 1; {
	case step == 0, step == g.CAStep:
		return nil
	case g.result.IsFirstRun:
		return errors.New("--new-ca replaces the CA of a group; first run redoubt init with its voters")
	case step != next:
		return fmt.Errorf("the next step is --new-ca %d", next)
	}
	g.CAStep = step
	switch step {
	case caTrustBoth:
		return g.addAuthority()
	case caRenew:
		return g.switchAuthority()
	}
	g.authority.certText = bytes.Replace(normalPEM(g.authority.certText), []byte(g.OldCA), nil, 1)
	g.OldCA = ""
	g.files.add(caCertFile, g.authority.certText, publicMode)
	return nil
}

func (g *group) addAuthority() error {
	key, keyText, err := newKey()
	if err != nil {
		return err
	}
	next, err := newAuthority(key, g.request.Now)
	if err != nil {
		return err
	}
	g.OldCA = string(certificateText(g.authority.cert.Raw))
	g.authority.certText = slices.Concat(normalPEM(g.authority.certText), next.certText)
	g.files.add(nextCAKeyFile, keyText, secretMode)
	g.files.add(caCertFile, g.authority.certText, publicMode)
	return nil
}

// switchAuthority also has the members' keys replaced. A certificate is public, so a new one for an
// old key would also be valid with a stolen copy of that key.
func (g *group) switchAuthority() (err error) {
	if g.authority, err = readAuthority(g.files.path(caCertFile), g.files.path(nextCAKeyFile)); err != nil {
		return err
	}
	keyText, err := g.files.read(nextCAKeyFile)
	g.files.add(caKeyFile, keyText, secretMode)
	g.files.remove(nextCAKeyFile)
	g.replacesKeys = true
	return err
}
