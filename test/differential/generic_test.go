package differential

var genericCommands = []command{
	{line: "DEL key+", weight: 8},
	{line: "UNLINK key+", weight: 4},
	{line: "EXISTS key+"},
	{line: "TYPE key", weight: 6},
	{line: "RANDOMKEY", comparison: randomChoice},
	{line: "RENAME key key", weight: 8},
	{line: "RENAMENX key key"},
	{line: "COPY key key { DB db | REPLACE }", weight: 8},
	{line: "MOVE key db", weight: 6},
	{line: "TOUCH key+"},
	{line: "OBJECT ENCODING key", weight: 8},
	{line: "OBJECT FREQ key", comparison: shape, weight: 1}, // the counter is probabilistic
	{line: "OBJECT IDLETIME key", comparison: near, weight: 2},
	// Redis counts a transaction that holds the value, and a copy is not shared
	{line: "OBJECT REFCOUNT key", comparison: shape, weight: 2},
	{line: "OBJECT HELP", comparison: shape, weight: 1, notInMulti: true},
	{line: "MEMORY USAGE key [ SAMPLES count ]", comparison: shape, weight: 2},
	{line: "KEYS pattern", comparison: unordered},
	{line: "SCAN cursor { MATCH pattern | COUNT scans | TYPE type }", comparison: scan, weight: 6},
	{line: "DBSIZE"},
	{line: "FLUSHDB [ ( ASYNC | SYNC | NOPE ) ]", weight: 1},
	{line: "FLUSHALL [ ( ASYNC | SYNC | NOPE ) ]", weight: 1, neverMutated: true},
	{line: "SWAPDB db db", weight: 2},
	{line: "SELECT db", weight: 2, notInMulti: true},
	{line: "DUMP key", comparison: exchange, weight: 6},
	{line: "RESTORE key ( 0 | 0 | 0 | millis ) payload { REPLACE | ABSTTL | IDLETIME count | FREQ count }", weight: 8},
	{line: "ECHO value", weight: 1, notInMulti: true},
	{line: "PING [ value ]", weight: 1, notInMulti: true},
}

var expireCommands = []command{
	{line: "EXPIRE key seconds { NX | XX | GT | LT }", weight: 8},
	{line: "PEXPIRE key millis { NX | XX | GT | LT }", weight: 8},
	{line: "EXPIREAT key unix { NX | XX | GT | LT }", weight: 8},
	{line: "PEXPIREAT key unixms { NX | XX | GT | LT }", weight: 8},
	{line: "TTL key", comparison: near, weight: 6},
	{line: "PTTL key", comparison: near, weight: 6},
	{line: "EXPIRETIME key", comparison: near},
	{line: "PEXPIRETIME key", comparison: near},
	{line: "PERSIST key"},
	{line: "PEXPIRE key moment { NX | XX }", comparison: expiring, weight: 2, neverMutated: true},
	{line: "PEXPIRE key moment", comparison: watchedExpiring, weight: 2, neverMutated: true},
	{line: "SET string value PX moment", comparison: expiring, weight: 1, neverMutated: true},
	{line: "PSETEX string moment value", comparison: expiring, weight: 1, neverMutated: true},
	{line: "GETEX string PX moment", comparison: expiring, weight: 1, neverMutated: true},
	{line: "RESTORE key moment payload REPLACE", comparison: expiring, weight: 1, neverMutated: true},
}

// transactionCommands are those outside of a transaction, where most of them are errors. Whole
// transactions are made by a function of their own, and while WATCH lasts there is nothing but
// them.
var transactionCommands = []command{
	{line: "EXEC", weight: 1, notInMulti: true, neverMutated: true},
	{line: "DISCARD", weight: 1, notInMulti: true, neverMutated: true},
	{line: "UNWATCH", weight: 1},
	{line: "MULTI 'x", weight: 1, neverMutated: true},
	{line: "WATCH", weight: 1, neverMutated: true},
}
