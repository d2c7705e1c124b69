package accounts

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/race"
)

var (
	sequenceSteps  = flag.Int("steps", 2, "length of the sequences of TestUsersHoldInAllSequences")
	sequenceStride = flag.Int("stride", 3, "before the last step, it tries one step in this many; 1 tries all")
)

func stride() int {
	if need.IsQuick() {
		return 4 * *sequenceStride
	}
	return *sequenceStride
}

const ada = "user ada on >word\n"

// The test knows none of the rules of the import. It follows who has written each file, and when.
// A person's edit vouches for the whole file, until the group has applied it. In a group, it does
// not vouch for a login that a command has revoked.

// version is one content of a file.
type version struct {
	byMember bool
	wasUsed  bool     // the group has applied it; otherwise it is an edit that waits for a start
	isNovel  bool     // a person has just written it, and no file or command has had that before
	predates []string // logins that were revoked after it was put there
}

// story is a world, and what has led to it.
type story struct {
	world
	steps       []string
	versions    [2][2]version // by member and kind of file
	applied     [2]string     // the files that the group has applied last
	hasRead     [2][2]bool    // the member has read that file, so a person who puts it there again rolls back
	revoked     []string
	byCommand   []string     // those of revoked that a command has revoked last, and that are not back
	lastRead    [2][2]string // the files as each member has last read or written them
	earlier     [2][2]string // its files before they last changed
	hasReviewed [2]bool      // the member has looked at its files since its last start
	known       []string     // every password and list of logins that has occurred
}

type search struct {
	*stage
	isShared  bool // both members mount the same files
	usersFile int
}

// TestUsersHoldInAllSequences tries every short sequence of edit, save, copy, load, command, crash
// and restart, after several beginnings. Files also follow commands without a restart, or are put
// back.
func TestUsersHoldInAllSequences(t *testing.T) {
	race.SkipSlow(t)
	for name, files := range map[string][2]string{
		"aclfile":                 {"", ada + "user default on >first ~* &* +@all\n"},
		"aclfile and requirepass": {"requirepass first\n", ada},
		"aclfile and no password": {"", ada},
		"user lines":              {"requirepass first\n" + ada},
	} {
		for _, layout := range []string{ownFiles, sharedFiles, singleNode} {
			t.Run(name+", "+layout, func(t *testing.T) {
				t.Parallel()
				s, first := newSearch(t, files, layout)
				s.explore(first)
			})
		}
	}
}

const ownFiles, sharedFiles, singleNode = "own files", "shared files", "single node"

// newSearch forms a group whose members have equal files.
func newSearch(t *testing.T, files [2]string, layout string) (*search, story) {
	s := &search{stage: newStage(t, files[aclFile] != ""), isShared: layout == sharedFiles}
	if s.isSingle = layout == singleNode; s.hasACL {
		s.usersFile = aclFile
	}
	first := story{applied: files, hasRead: [2][2]bool{{true, true}, {true, true}}, lastRead: [2][2]string{files, files},
		earlier: [2][2]string{files, files}}
	for i := range first.members {
		first.members[i].files = files
		if i == 0 || !s.isSingle {
			first.world, _ = s.run(first.world, i, nil)
		}
		first.versions[i] = [2]version{{wasUsed: true}, {wasUsed: true}}
	}
	first.known = []string{"first", s.content(first, 0)}
	return s, first
}

// beginnings lead to an old copy or a pending edit, which takes more steps than the search has.
var beginnings = []string{
	"toggle bob, save at 0, copy to 1",
	"set second, save at 0, copy to 1",
	"edit bob at 0, restart 0, copy to 1",
	"edit bob at 0, restart 0, copy to 1, edit bob at 0, load at 0",
	"edit bob at 0, restart 0, copy to 1, edit bob at 0, load at 0, restart 1, copy to 1",
	"edit password at 0, restart 0, copy to 1, set third",
	"set second, follow at 0, set third",
	"toggle bob, follow at 0, toggle bob",
	"save at 0, edit bob at 0, restart 0",
}

func (s *search) follow(now story, steps string) story {
	for step := range strings.SplitSeq(steps, ", ") {
		now = s.step(now, step)
	}
	return now
}

// explore ends each sequence with a restart or a load.
func (s *search) explore(first story) {
	level := []story{first}
	for _, steps := range beginnings {
		level = append(level, s.follow(first, steps))
	}
	steps := []string{"toggle ada", "toggle bob", "set second", "set third"}
	for _, form := range []string{"edit ada at ", "edit bob at ", "edit password at ", "save at ", "copy to ", "follow at ", "put back at ",
		"review ", "crash before saving ", "crash after saving ", "load at ", "restart "} {
		steps = append(steps, form+"0", form+"1")
	}
	visited := map[string]bool{}
	for length := 1; length <= *sequenceSteps; length++ {
		if length == *sequenceSteps {
			steps = steps[len(steps)-4:]
		}
		var next []story
		for i, now := range level {
			for j, step := range steps {
				if length < *sequenceSteps && (i+j)%stride() != 0 {
					continue
				}
				after := s.step(now, step)
				if key := after.key() + fmt.Sprint(after.versions, after.applied, after.hasRead, after.revoked, after.byCommand,
					after.lastRead, after.earlier, after.hasReviewed); !visited[key] {
					visited[key], next = true, append(next, after)
				}
			}
		}
		level = next
	}
	s.t.Log(len(visited), "states")
}

func (s *search) step(before story, step string) story {
	now, words := before, strings.Fields(step)
	now.steps = append(slices.Clip(now.steps), step)
	i := strings.Count(step, "1")
	if s.isSingle && i == 1 {
		return before
	}
	switch words[0] {
	case "follow":
		s.generate(&now, i)
	case "put":
		for kind, text := range now.earlier[i] {
			if text != now.members[i].files[kind] {
				now.members[i].files[kind], now.versions[i][kind] = text, version{}
				s.share(&now, i, kind)
			}
		}
	case "crash":
		if now.world = s.crashWhileSaving(now.world, i, words[1] == "after"); words[1] == "after" {
			now.versions[i][s.usersFile], now.known = version{byMember: true}, append(slices.Clip(now.known), s.content(now, i))
			s.share(&now, i, s.usersFile)
		}
		now.lastRead[i], now.hasRead[i] = [2]string{unknown, unknown}, [2]bool{}
		now.versions[i][confFile].isNovel, now.versions[i][aclFile].isNovel = false, false
		return s.step(now, fmt.Sprint("restart ", i))
	case "review":
		if now.world, _ = s.review(now.world, i); !slices.Equal(now.logins(), before.logins()) {
			s.fail(now, "a look at the files has changed the users")
		}
		now.hasReviewed[i] = true
	case "toggle":
		now.world, _ = s.run(now.world, 0, func(u *Users) error { return u.Change(toggle(words[1])) })
	case "set":
		now.world, _ = s.run(now.world, 0, func(u *Users) error {
			s.check(u.Conf.Change([][2]string{{"requirepass", words[1]}}))
			return u.Change(func(a AppliedUsers) ([]keyspace.User, error) { return a.WithPassword(words[1]) })
		})
		now.known = append(slices.Clip(now.known), words[1])
	case "edit":
		s.edit(&now, i, words[1])
	case "save":
		if now.world, _ = s.run(now.world, i, runFile((*Users).RewriteConf)); s.hasACL && i == 0 { // the other has only its password saved
			now.world, _ = s.run(now.world, i, runFile((*Users).SaveFile))
			now.versions[i][aclFile], now.lastRead[i][aclFile] = version{byMember: true}, now.members[i].files[aclFile]
		}
		now.versions[i][confFile], now.lastRead[i][confFile] = version{byMember: true}, now.members[i].files[confFile]
		s.share(&now, i, confFile, s.usersFile)
		now.known = append(slices.Clip(now.known), s.content(now, i))
	case "copy":
		if s.isShared {
			return before
		}
		now.members[i].files = now.members[1-i].files
		for kind, v := range now.versions[1-i] {
			isOldCopy := now.members[i].files[kind] == now.applied[kind] && !now.hasRead[i][kind]
			now.versions[i][kind] = version{byMember: v.byMember, wasUsed: isOldCopy}
		}
	case "load":
		if !s.hasACL {
			return before
		}
		var isLoaded bool
		if now.world, isLoaded = s.load(now.world, i); !isLoaded {
			s.checkRefusedLoad(before, now, i)
			return before
		}
		s.checkLoad(before, now, i)
		s.markUsed(&now, i, aclFile, true)
		now.lastRead[i][aclFile] = now.members[i].files[aclFile]
	case "restart":
		var warning string
		now.world, warning = s.run(now.world, i, nil)
		s.checkStart(before, now, i, warning)
		s.checkRevocations(before, now, i)
		now.lastRead[i], now.hasReviewed[i] = now.members[i].files, false
		logins, _ := s.inFiles(now, i)
		for kind := range logins {
			changesUsers := kind == s.usersFile && !slices.Equal(namedUsers(before.logins()), namedUsers(now.logins()))
			addsLogins := len(without(logins[kind], now.logins())) < len(without(logins[kind], before.logins()))
			s.markUsed(&now, i, kind, changesUsers || addsLogins)
		}
	}
	for i, m := range before.members {
		if m.files != now.members[i].files {
			now.earlier[i] = m.files
		}
	}
	now.byCommand = without(now.byCommand, now.logins())
	for _, login := range without(before.logins(), now.logins()) {
		if now.revoked = with(now.revoked, login); words[0] != "restart" {
			now.byCommand = with(now.byCommand, login)
		}
		for i := range 4 {
			v := &now.versions[i/2][i%2]
			v.predates = with(v.predates, login)
		}
	}
	return now
}

func with(list []string, word string) []string {
	return slices.Compact(slices.Sorted(slices.Values(append(slices.Clip(list), word))))
}

func without(list, others []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(word string) bool { return slices.Contains(others, word) })
}

func toggle(name string) func(AppliedUsers) ([]keyspace.User, error) {
	return func(a AppliedUsers) ([]keyspace.User, error) {
		if a.User(name) != nil {
			return []keyspace.User{{Name: name}}, nil
		}
		u, err := a.Rules.Set(a.Rules.NewUser(name), []string{"on", ">word"})
		return []keyspace.User{Line(u)}, err
	}
}

var (
	requirepassLine = regexp.MustCompile(`(?m)^requirepass "?(\w*)"?\n`)
	userLine        = regexp.MustCompile(`(?m)^user (\w+) .*\n`)
)

// edit adds or removes the line of a user, or changes requirepass.
func (s *search) edit(now *story, i int, what string) {
	kind, line, novelty := s.usersFile, regexp.MustCompile("(?m)^user "+what+" .*\n"), ""
	added := "user " + what + " on >word\n"
	if what == "password" {
		kind, line, novelty = confFile, requirepassLine, "second"
		if strings.Contains(now.members[i].files[kind], "second") {
			novelty = "first"
		}
		added = "requirepass " + novelty + "\n"
	}
	text := &now.members[i].files[kind]
	if what != "password" && line.MatchString(*text) {
		added = ""
	}
	if *text = added + line.ReplaceAllString(*text, ""); novelty == "" {
		novelty = s.content(*now, i)
	}
	now.versions[i][kind] = version{isNovel: !slices.Contains(now.known, novelty)}
	now.known = append(slices.Clip(now.known), novelty)
	s.share(now, i, kind)
}

const unknown = "?"

// generate makes a member's files follow the group's users, as a configuration manager does.
func (s *search) generate(now *story, i int) {
	files, password := now.members[i].files, without(now.logins(), append(namedUsers(now.logins()), "open"))
	_, hasDefault := s.inFiles(*now, i)
	files[s.usersFile] = userLine.ReplaceAllString(files[s.usersFile], "")
	for _, name := range namedUsers(now.logins()) {
		files[s.usersFile] += "user " + name + " on >word\n"
	}
	switch {
	case len(password) == 0:
	case hasDefault:
		files[s.usersFile] += "user default on >" + password[0] + " ~* &* +@all\n"
	default:
		files[confFile] = "requirepass " + password[0] + "\n" + requirepassLine.ReplaceAllString(files[confFile], "")
	}
	for kind, text := range files {
		if text != now.members[i].files[kind] {
			now.members[i].files[kind], now.versions[i][kind] = text, version{}
			s.share(now, i, kind)
		}
	}
	now.known = append(slices.Clip(now.known), s.content(*now, i))
}

func (s *search) share(now *story, from int, kinds ...int) {
	for _, kind := range kinds {
		if s.isShared {
			now.members[1-from].files[kind], now.versions[1-from][kind] = now.members[from].files[kind], now.versions[from][kind]
		}
	}
}

func (s *search) markUsed(now *story, reader, kind int, isApplied bool) {
	if isApplied {
		now.applied[kind], now.hasRead[1-reader][kind] = now.members[reader].files[kind], false
	}
	now.hasRead[reader][kind] = now.hasRead[reader][kind] || now.members[reader].files[kind] == now.applied[kind]
	for i := range now.members {
		v := &now.versions[i][kind]
		v.isNovel, v.wasUsed = false, v.wasUsed || isApplied && now.members[i].files[kind] == now.applied[kind]
	}
}

// inFiles returns the logins of each file of a member. hasDefault says that they include the
// default user's, so that requirepass does not count.
func (s *search) inFiles(now story, i int) (logins [2][]string, hasDefault bool) {
	found := requirepassLine.FindStringSubmatch(now.members[i].files[confFile])
	hasPassword := found != nil && found[1] != ""
	for _, line := range userLine.FindAllString(now.members[i].files[s.usersFile], -1) {
		u, err := acl.ParseUser(strings.TrimSpace(strings.TrimPrefix(line, "user ")))
		s.check(err)
		if u.Name == acl.Default && u.Open() && hasPassword { // a file with a password never leaves the server open
			continue
		}
		logins[s.usersFile], hasDefault = append(logins[s.usersFile], loginsOf(u)...), hasDefault || u.Name == acl.Default
	}
	if hasPassword && !hasDefault {
		logins[confFile] = append(logins[confFile], found[1])
	}
	return logins, hasDefault
}

func (s *search) content(now story, i int) string {
	logins, _ := s.inFiles(now, i)
	return fmt.Sprint(namedUsers(logins[s.usersFile]))
}

func namedUsers(logins []string) []string {
	return slices.Sorted(slices.Values(without(logins, []string{"open", "first", "second", "third"})))
}

func (s *search) fail(now story, format string, args ...any) {
	s.t.Fatalf("after %s: %s\nThe logins are %v, and the files %q and %q", strings.Join(now.steps, ", "), fmt.Sprintf(format, args...),
		now.logins(), now.members[0].files, now.members[1].files)
}

// checkLoad: a person has asked for what aclfile says, and for nothing else.
func (s *search) checkLoad(before, now story, i int) {
	read := now
	read.members[i].files[confFile] = "requirepass " + now.members[i].source.password + "\n"
	logins, _ := s.inFiles(read, i)
	if len(without(logins[aclFile], now.logins())) > 0 || !slices.Equal(namedUsers(now.logins()), namedUsers(logins[aclFile])) {
		s.fail(now, "the users are not those of the file")
	}
	for _, login := range without(now.logins(), slices.Concat(before.logins(), logins[aclFile])) {
		if login == "open" || slices.Contains(before.revoked, login) {
			s.fail(now, "%s is back, which aclfile does not say", login)
		}
	}
}

// checkRefusedLoad: only a file that another member's has replaced is refused, and nothing changes.
func (s *search) checkRefusedLoad(before, now story, i int) {
	if s.isSingle || now.versions[i][aclFile].isNovel || now.key() != before.key() {
		s.fail(now, "ACL LOAD has refused a new file, or has changed something")
	}
}

// checkRevocations: what a command or an edit has revoked does not work after a start.
func (s *search) checkRevocations(before, now story, i int) {
	if back := without(before.byCommand, without(before.byCommand, now.logins())); len(back) > 0 && !s.isSingle {
		s.fail(now, "%v is back, which a command has revoked", back)
	}
	read := before
	read.members[i].files = before.lastRead[i]
	old, _ := s.inFiles(read, i)
	logins, _ := s.inFiles(now, i)
	users := namedUsers(logins[s.usersFile])
	// In a group, the person must have edited the file that was in force.
	isInForce := before.hasRead[i][s.usersFile] && before.lastRead[i][s.usersFile] == before.applied[s.usersFile]
	if before.lastRead[i][s.usersFile] == unknown || before.hasReviewed[i] {
		return
	}
	for _, name := range []string{"ada", "bob"} {
		if slices.Contains(old[s.usersFile], name) == slices.Contains(users, name) && before.lines[name] != now.lines[name] {
			s.fail(now, "%s has changed, and its line has not", name)
		}
	}
	if !s.isSingle && (!isInForce || before.versions[i][s.usersFile].byMember) {
		return
	}
	for _, deleted := range without(namedUsers(old[s.usersFile]), users) {
		if slices.Contains(now.logins(), deleted) {
			s.fail(now, "the line of %s was deleted, and that user still logs in", deleted)
		}
	}
	for kind := range logins {
		if added := without(logins[kind], old[kind]); s.isSingle && len(without(added, now.logins())) > 0 {
			s.fail(now, "a single node has not applied %v", added)
		}
	}
}

func (s *search) checkStart(before, now story, i int, warning string) {
	logins, hasDefault := s.inFiles(now, i)
	versions := before.versions[i]
	for _, login := range without(now.logins(), before.logins()) {
		isPutBack := func(kind int) bool {
			v := versions[kind]
			return slices.Contains(logins[kind], login) && !v.byMember && !(v.wasUsed && slices.Contains(v.predates, login))
		}
		if !isPutBack(confFile) && !isPutBack(aclFile) {
			s.fail(now, "%s works, and no person has put it back", login)
		}
	}
	if versions[s.usersFile].byMember && !slices.Equal(namedUsers(before.logins()), namedUsers(now.logins())) {
		s.fail(now, "a file that a member wrote has changed the users")
	}
	usersApply := slices.Equal(namedUsers(now.logins()), namedUsers(logins[s.usersFile]))
	hasUsers := s.hasACL || hasDefault || len(namedUsers(logins[confFile])) > 0
	if hasUsers && !usersApply && !strings.Contains(warning, map[bool]string{true: "run ACL LOAD", false: "ACL SETUSER"}[s.hasACL]) ||
		len(without(slices.Concat(logins[:]...), now.logins())) > 0 && !strings.Contains(warning, "To apply the configuration") {
		s.fail(now, "the files are not in force, and the warning is %q", warning)
	}
	if !s.hasACL {
		return
	}
	if versions[confFile].isNovel && len(without(logins[confFile], now.logins())) > 0 {
		s.fail(now, "a new password is not in force")
	}
	for _, name := range without(namedUsers(logins[aclFile]), slices.Concat(before.revoked, now.logins())) {
		if versions[aclFile].isNovel {
			s.fail(now, "the new user %s is not in force", name)
		}
	}
}
