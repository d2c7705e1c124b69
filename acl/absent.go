package acl

import (
	"slices"
	"strings"
)

// Rules may name the commands and categories that only Redis, Valkey or their bundled modules have.
// Such a rule matches nothing here. It stays in the user's line, so that it holds again in a server
// that has the command. Any other unknown name is refused, since a misspelled denial would leave
// its command allowed.

// absentCategories contain no command that this server has.
const absentCategories = "@array @ratelimit @timeseries @cuckoo @cms @topk @tdigest"

// absentFamilies are the prefixes of the modules of which this server has no command.
const absentFamilies = "ts. timeseries. cf. cms. topk. tdigest."

const absentCommands = `arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext arop
	arring arscan arseek arset gcra clusterscan trimslots sflush
	himport himport|discard himport|discardall himport|help himport|prepare himport|set
	backup|abort backup|cleanup backup|list backup|seal backup|status client|import-source
	cluster|cancelslotmigrations cluster|flushslot cluster|getslotmigrations cluster|migrateslots cluster|migration cluster|syncslots
	acl|delrole acl|digest acl|getrole acl|roles acl|setrole config|info
	phdel phget phgetall phmget phmset phpathcount phpathdel phpathscan phprefixes phset
	bf.load ft.add ft.del ft.get ft.mget ft.drop ft.dictadd ft.dictdel ft.dictdump ft.profile ft.spellcheck ft.sugadd ft.sugdel
	ft.sugget ft.suglen ft.synadd ft.syndump ft.synupdate ft.debug _ft.debug _ft.config ft._debug ft._createifnx ft._alterifnx
	ft._dropifx ft._dropindexifx ft._aliasaddifnx ft._aliasdelifx search.clusterinfo search.clusterrefresh search.clusterset`

var (
	absentNames    = slices.Sorted(strings.FieldsSeq(absentCategories + " " + absentCommands))
	absentPrefixes = strings.Fields(absentFamilies)
)

// namesAbsent reports whether a rule such as "-@timeseries" or "+arget" is of that kind.
func namesAbsent(rule string) bool {
	name := rule[1:]
	isInFamily := func(prefix string) bool {
		rest, ok := strings.CutPrefix(name, prefix)
		return ok && rest != "" && strings.Trim(rest, "abcdefghijklmnopqrstuvwxyz_") == ""
	}
	_, isListed := slices.BinarySearch(absentNames, name)
	return isListed || slices.ContainsFunc(absentPrefixes, isInFamily)
}
