// Package setup implements redoubt init. It writes all files that the members of a group need:
//
//	DIR/group.json                        the options, the members, and hashes of the files
//	DIR/ca.crt, ca.key                    the group's certificate authority
//	DIR/password, member-password         of the applications, and of the user that members join as
//	DIR/haproxy.cfg                       one address for the voters
//	DIR/HOST/redoubt.conf, ca.crt, node.crt, node.key
//	DIR/HOST/users.acl                    only for the voters of the first run
//
// A later run adds members, and renews the certificates of those that it names. It never replaces
// the authority, a key or a password, and replaces another file only if that is as a run left it.
// The package starts no goroutine.
package setup

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/datadir"
)

// Names of files.
const (
	recordFile         = "group.json"
	caCertFile         = "ca.crt"
	caKeyFile          = "ca.key"
	passwordFile       = "password"
	memberPasswordFile = "member-password"
	haproxyFile        = "haproxy.cfg"
	confFile           = "redoubt.conf"
	usersFile          = "users.acl"
	certFile           = "node.crt"
	keyFile            = "node.key"
)

// Request has the arguments of one run.
type Request struct {
	Dir       string
	Hosts     []string // addresses or names
	CacheSize string   // as for maxmemory; "" is a store, or what the directory has
	IsHere    bool     // the paths point into Dir
	AddsLocal bool     // new hosts become local members
	Names     []string // further names for the certificates of voters, such as a load balancer's
	Now       time.Time
}

// Result says what a run has done.
type Result struct {
	IsFirstRun, IsHere bool
	Voters             []string // all of them
	Added, Renewed     []string // hosts
	Rewritten          []string // existing files with new content, apart from certificates
	Edited             []string // files that stay as they are
}

// record is the content of recordFile.
type record struct {
	CacheSize string   `json:"cache,omitempty"`
	IsHere    bool     `json:"here,omitempty"`
	Founders  []string `json:"founders"` // the voters of the first run
	Voters    []string `json:"voters"`
	Locals    []string `json:"locals,omitempty"`
	Names     []string `json:"names,omitempty"`
	// PasswordHash is that of the first password. If a later run wrote other users, a member
	// would take them for an edit, and replace all users of the group.
	PasswordHash string            `json:"password_hash"`
	Hashes       map[string]string `json:"hashes"` // of the files that a later run may replace
}

// group is the state of one run.
type group struct {
	record
	request        Request
	files          fileBatch
	authority      authority
	memberPassword string
	result         Result
}

// Run writes the files. After an error, the directory is as it was.
func Run(r Request) (_ Result, err error) {
	if r.Dir, err = filepath.Abs(r.Dir); err != nil {
		return Result{}, err
	}
	g := &group{request: r, files: fileBatch{dir: r.Dir}}
	for _, step := range []func() error{g.readRecord, g.applyOptions, g.addHosts, g.prepareSecrets, g.prepareMembers, g.commit} {
		if err := step(); err != nil {
			return Result{}, err
		}
	}
	g.result.IsHere, g.result.Voters = g.IsHere, g.Voters
	return g.result, nil
}

func (g *group) readRecord() error {
	text, err := g.files.read(recordFile)
	if err == nil {
		if err := json.Unmarshal(text, &g.record); err != nil || len(g.Founders) == 0 || g.PasswordHash == "" || g.Hashes == nil {
			return fmt.Errorf("%s is damaged", g.files.path(recordFile))
		}
		return nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	entries, err := os.ReadDir(g.request.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != datadir.LostAndFound }) {
		return fmt.Errorf("%s is not empty, and has no %s of an earlier run; name a new directory", g.request.Dir, recordFile)
	}
	g.record = record{CacheSize: g.request.CacheSize, IsHere: g.request.IsHere, Hashes: map[string]string{}}
	g.result.IsFirstRun = true
	return nil
}

func (g *group) applyOptions() error {
	r := &g.request
	switch {
	case r.IsHere && !g.IsHere:
		return fmt.Errorf("%s was made without --here; name a new directory", r.Dir)
	case r.CacheSize != "" && g.CacheSize == "":
		return fmt.Errorf("%s has the files of a store; name a new directory for a cache", r.Dir)
	case r.AddsLocal && g.result.IsFirstRun:
		return errors.New("--local adds members to a group; first run redoubt init with its voters")
	case r.CacheSize != "":
		g.CacheSize = r.CacheSize
		if err := checkCacheSize(r.CacheSize); err != nil {
			return err
		}
	}
	names, err := parseHosts(r.Names)
	g.Names = slices.Compact(slices.Sorted(slices.Values(append(g.Names, names...))))
	return err
}

// cacheBytesMin catches a size without its unit.
const cacheBytesMin = 1_000_000

func checkCacheSize(size string) error {
	if !strings.HasPrefix(size, "-") && len(strings.Fields(size)) == 1 {
		set, _, err := conf.Load([]string{"--maxmemory", size}, nil)
		if err == nil && set.View().Bytes("maxmemory") >= cacheBytesMin {
			return nil
		}
	}
	return fmt.Errorf("--cache %q is not a size of at least 1mb, such as 512mb or 4gb", size)
}

func (g *group) addHosts() (err error) {
	r := &g.request
	if r.Hosts, err = parseHosts(r.Hosts); err != nil {
		return err
	}
	for _, host := range r.Hosts {
		switch {
		case r.AddsLocal && slices.Contains(g.Voters, host):
			return fmt.Errorf("%s is a voter, so it cannot be a local member", host)
		case slices.Contains(g.Voters, host) || slices.Contains(g.Locals, host):
			continue
		case r.AddsLocal:
			g.Locals = append(g.Locals, host)
		default:
			g.Voters = append(g.Voters, host)
		}
		g.result.Added = append(g.result.Added, host)
		if err := checkMemberHost(host, g.IsHere); err != nil {
			return err
		}
	}
	if g.result.IsFirstRun {
		g.Founders = g.Voters
	}
	return nil
}

func (g *group) prepareSecrets() (err error) {
	if !g.result.IsFirstRun {
		return g.readSecrets()
	}
	password := rand.Text()
	g.PasswordHash, g.memberPassword = acl.HashPassword([]byte(password)), rand.Text()
	g.files.add(passwordFile, []byte(password+"\n"), secretMode)
	g.files.add(memberPasswordFile, []byte(g.memberPassword+"\n"), secretMode)
	key, keyText, err := newKey()
	if err != nil {
		return err
	}
	g.authority, err = newAuthority(key, g.request.Now)
	g.files.add(caKeyFile, keyText, secretMode)
	g.files.add(caCertFile, g.authority.certText, publicMode)
	return err
}

func (g *group) readSecrets() (err error) {
	if g.memberPassword, err = g.readPassword(memberPasswordFile); err != nil {
		return err
	}
	g.authority, err = readAuthority(g.files.path(caCertFile), g.files.path(caKeyFile))
	return err
}

func (g *group) readPassword(name string) (string, error) {
	text, err := g.files.read(name)
	if err != nil {
		return "", err
	}
	password := strings.TrimRight(string(text), "\r\n")
	if password == "" || strings.Contains(password, "\n") {
		return "", fmt.Errorf("%s must have one line, with the password", g.files.path(name))
	}
	return password, nil
}

func (g *group) prepareMembers() error {
	for _, host := range g.request.Hosts {
		if err := g.prepareMember(host); err != nil {
			return err
		}
	}
	text, err := g.haproxyConfig()
	if err == nil {
		err = g.update(haproxyFile, text, publicMode)
	}
	return err
}

func (g *group) prepareMember(host string) error {
	values, names := g.memberValues(host), []string{confFile}
	if values.IsFounder { // the users have a file of their own, so that a new copy of confFile leaves them alone
		names = append(names, usersFile)
	}
	for _, name := range names {
		text, err := fill(name, values)
		if err != nil {
			return err
		}
		if err := g.update(filepath.Join(host, name), text, secretMode); err != nil {
			return err
		}
	}
	if err := g.update(filepath.Join(host, caCertFile), g.authority.certText, publicMode); err != nil {
		return err
	}
	return g.prepareCertificate(host)
}

// prepareCertificate keeps a member's key, so that a renewal replaces only one file.
func (g *group) prepareCertificate(host string) error {
	certName, keyName := filepath.Join(host, certFile), filepath.Join(host, keyFile)
	if _, isEdited, err := g.current(certName); err != nil || isEdited {
		return err
	}
	key, err := readKey(g.files.path(keyName))
	if errors.Is(err, fs.ErrNotExist) {
		var text []byte
		key, text, err = newKey()
		g.files.add(keyName, text, secretMode)
		if !slices.Contains(g.result.Added, host) {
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
	if !slices.Contains(g.result.Added, host) {
		g.result.Renewed = append(g.result.Renewed, host)
	}
	return nil
}

// current returns the content of a file, or nil if there is none. It notes an edited one in the
// result.
func (g *group) current(name string) (text []byte, isEdited bool, err error) {
	text, err = g.files.read(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, false, nil
	}
	if isEdited = err == nil && hashOf(text) != g.Hashes[name]; isEdited {
		g.result.Edited = append(g.result.Edited, name)
	}
	return text, isEdited, err
}

// update gives a file this content, unless somebody has edited it.
func (g *group) update(name string, text []byte, mode fs.FileMode) error {
	old, isEdited, err := g.current(name)
	if err != nil || isEdited || slices.Equal(old, text) {
		return err
	}
	if old != nil {
		g.result.Rewritten = append(g.result.Rewritten, name)
	}
	g.write(name, text, mode)
	return nil
}

func (g *group) write(name string, text []byte, mode fs.FileMode) {
	g.Hashes[name] = hashOf(text)
	g.files.add(name, text, mode)
}

func (g *group) commit() error {
	text, err := json.MarshalIndent(&g.record, "", "\t")
	if err != nil {
		return err
	}
	g.files.add(recordFile, append(text, '\n'), secretMode)
	return g.files.commit()
}
