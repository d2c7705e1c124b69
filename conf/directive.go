// Package conf defines every directive of the server. Everything else is derived from one table of
// directives: the syntax of redis.conf, command-line options, CONFIG GET, SET and REWRITE, notices
// at startup, and docs/configuration.md.
//
// A new directive is one literal in one of the table_*.go files.
package conf

// Kind is the type of a directive's value: how it is read, checked and shown.
type Kind int

// The kinds. Those marked "words" take several arguments in a file and one string with spaces in
// CONFIG SET.
const (
	Bool          Kind = iota + 1 // yes or no
	Integer                       // a decimal number between Min and Max
	Octal                         // file permissions
	Memory                        // bytes: 100, 1k is 1000, 1kb is 1024, also m, mb, g, gb
	MemoryShare                   // Memory, or a percentage of maxmemory written 10%
	Duration                      // milliseconds, or a number with ms, s, m, h or d; shown in milliseconds
	String                        // any bytes
	Enum                          // one of Values
	Flags                         // words: a combination of Values
	SavePoints                    // words: pairs of seconds and changes; several lines of a file accumulate
	OutputLimits                  // words: class, hard limit, soft limit, soft seconds; classes that are not named keep their limits
	OOMScores                     // words: three adjustments of the kernel's OOM score
	KeyEvents                     // the classes of keyspace notifications, a set of letters
	Addresses                     // words: addresses to listen on
	HostPort                      // words: a host and a port, or "no one"
	Percentiles                   // words: numbers between 0 and 100
	Path                          // a directory, made absolute when the process starts
	DatabaseSizes                 // words: pairs of a database and a Memory
)

// isMultiword reports whether the value is several arguments in a file.
func (k Kind) isMultiword() bool {
	switch k {
	case Flags, SavePoints, OutputLimits, OOMScores, Addresses, HostPort, Percentiles, DatabaseSizes:
		return true
	}
	return false
}

// Scope says whether nodes may have different values.
type Scope int

// The scopes.
const (
	Node    Scope = iota + 1 // each node has its own
	Cluster                  // all nodes agree: a change goes through the log, and a joining node adopts the value
)

// Meaning says whether a value has any effect.
type Meaning int

// The meanings.
const (
	Active             Meaning = iota + 1 // the server acts on it
	AcceptedWithNotice                    // stored and shown as Redis does, but without effect; Directive.Why has the reason
)

// Directive is one row of the table. A directive of Redis has Redis' name, kind, bounds and
// default, unless its Summary says otherwise.
type Directive struct {
	Name    string
	Aliases []string // older names, which CONFIG GET shows in addition to Name
	Section string   // the heading in the documentation
	Kind    Kind
	Default string   // as it would be written in a file
	Min     int64    // of Integer, Octal, Memory, MemoryShare (negative: the largest percentage) and Duration
	Max     int64    // with Min both zero: any 64-bit pattern, shown unsigned
	Values  []string // of Enum and Flags, in the order error messages list them

	// If clampMax is not zero, a number outside clampMin and clampMax is clamped instead of
	// refused.
	clampMin, clampMax int64
	allowsZero         bool // 0 is allowed too, though it is below Min

	allowsPercent bool // a Memory may be a percentage of the memory that Set.SetAvailableMemory reports

	// newerValues is how many of the last Values an error message leaves out, to keep the text of
	// Redis 7.0.
	newerValues int

	valkeyValues []string // the words besides yes and no that Valkey accepts for a Bool without effect

	Scope     Scope
	Mutable   bool // CONFIG SET may change it
	StartOnly bool // although Mutable, as in Redis, a running server accepts only the present value
	Protected bool // CONFIG SET may change it only as enable-protected-configs allows
	Sensitive bool // its value must not reach logs, SLOWLOG, MONITOR or the process list
	Hidden    bool // shown by CONFIG GET only if it is named in full
	Volatile  bool // CONFIG SET to the same value is a change: the file it names may have a new content
	Unset     bool // an empty value means "not set", and CONFIG REWRITE then leaves no line

	Meaning Meaning
	Summary string // what an Active directive does: a sentence
	Why     string // why an AcceptedWithNotice directive does nothing: a sentence

	validate func(value string) error // a further check of a String or Flags value
}

// Directives returns the table in the order of the documentation. The caller may modify the slice,
// but not what its elements point to.
func Directives() []Directive {
	var all []Directive
	for _, section := range sections() {
		for _, d := range section.directives {
			d.Section = section.title
			all = append(all, d)
		}
	}
	return all
}

type directiveSection struct {
	title      string
	directives []Directive
}

// sections lists the table_*.go files in reading order.
func sections() []directiveSection {
	return []directiveSection{
		{"Redoubt", redoubtDirectives()},
		{"Continuous backup", backupDirectives()},
		{"etcd's clients", etcdDirectives()},
		{"Network", networkDirectives()},
		{"TLS", tlsDirectives()},
		{"General", generalDirectives()},
		{"Security", securityDirectives()},
		{"Clients and memory", memoryDirectives()},
		{"Observability", observabilityDirectives()},
		{"Data types", typeDirectives()},
		{"Persistence of Redis", persistenceDirectives()},
		{"Replication of Redis", replicationDirectives()},
		{"Redis Cluster", clusterDirectives()},
	}
}

// directiveCatalog finds directives by name. It never changes once a View is shared.
type directiveCatalog struct {
	directives  []Directive
	indexByName map[string]int // by name and alias, in lower case
	sortedNames []string       // every name and alias
}

func (c *directiveCatalog) find(name string) (int, bool) {
	i, ok := c.indexByName[lowerASCII(name)]
	return i, ok
}
