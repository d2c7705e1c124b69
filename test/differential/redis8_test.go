package differential

// Families that Redis 7.0 does not have: see peer.takes.
const (
	familyNewer        = "newer"
	familyNewerStreams = "newer-streams"
	familyValkey       = "valkey"
)

// newerStreamCommands also need the family "streams". IDMP depends on the clock: see
// TestDifferentialIdempotency.
var newerStreamCommands = []command{
	{line: "XDELEX stream { KEEPREF | DELREF | ACKED } IDS #entryid [ ACKED ]", weight: 6},
	{line: "XACKDEL stream group [ ( KEEPREF | DELREF | ACKED ) ] IDS #entryid", weight: 10},
	{line: "XTRIM stream ( MAXLEN count | MINID entryid ) ( KEEPREF | DELREF | ACKED )", neverMutated: true},
	{line: "XADD stream ( KEEPREF | DELREF | ACKED ) ( MAXLEN count | MINID entryid ) newid field little", neverMutated: true},
	{line: "XNACK stream group ( SILENT | FAIL ) IDS #entryid { RETRYCOUNT count | FORCE }"},
	{line: "XREADGROUP GROUP group consumer CLAIM 0 [ NOACK ] STREAMS stream groupid", comparison: claimed, neverMutated: true},
	{line: "XCFGSET stream [ IDMP-DURATION count ] [ IDMP-MAXSIZE count ]", weight: 2},
}

// valkeyCommands are the newer commands in the forms that Valkey has too.
var valkeyCommands = []command{
	{line: "HEXPIRE hash seconds [ ( NX | XX | GT | LT ) ] FIELDS #field", neverMutated: true},
	{line: "HPEXPIREAT hash unixms [ ( NX | XX | GT | LT ) ] FIELDS #field", neverMutated: true},
	{line: "HTTL hash FIELDS #field", comparison: near, neverMutated: true},
	{line: "HPEXPIRETIME hash FIELDS #field", comparison: near, neverMutated: true},
	{line: "HPERSIST hash FIELDS #field", neverMutated: true},
	{line: "HGETEX hash [ ( EX seconds | PXAT unixms | PERSIST ) ] FIELDS #field", neverMutated: true},
	{line: "HSETEX hash [ ( NX | XX ) ] [ ( FNX | FXX ) ] [ ( EX seconds | PXAT unixms | KEEPTTL ) ] FIELDS 1 field value",
		neverMutated: true},
	{line: "HGETDEL hash FIELDS #field", neverMutated: true},
	{line: "SET string little [ IFEQ little ] [ GET ]", neverMutated: true},
	{line: "DELIFEQ string little"},
	{line: "MSETEX 1 string value [ ( NX | XX ) ] [ ( EX seconds | KEEPTTL ) ]", neverMutated: true},
}

// newerCommands are the commands added after Redis 7.0, and those that they interact with.
var newerCommands = []command{
	{line: "HSET hash field value [ field value ]", weight: 16, neverMutated: true},
	{line: "HEXPIRE hash seconds [ ( NX | XX | GT | LT ) ] FIELDS #field", weight: 10},
	{line: "HPEXPIRE hash millis FIELDS #field { NX | XX | GT | LT }", weight: 10},
	{line: "HEXPIREAT hash unix { NX | XX | GT | LT } FIELDS #field", weight: 8},
	{line: "HPEXPIREAT hash unixms [ ( NX | XX | GT | LT ) ] FIELDS #field", weight: 8},
	{line: "HTTL hash FIELDS #field", comparison: near, weight: 6},
	{line: "HPTTL hash FIELDS #field", comparison: near, weight: 6},
	{line: "HEXPIRETIME hash FIELDS #field", comparison: near, weight: 6},
	{line: "HPEXPIRETIME hash FIELDS #field", comparison: near, weight: 6},
	{line: "HPERSIST hash FIELDS #field", weight: 8},
	{line: "HGETEX hash { EX seconds | PX millis | EXAT unix | PXAT unixms | PERSIST | FIELDS #field }"},
	{line: "HGETEX hash [ ( EX seconds | PX millis | EXAT unix | PXAT unixms | PERSIST ) ] FIELDS #field", weight: 10},
	{line: "HSETEX hash { FNX | FXX | EX seconds | PX millis | EXAT unix | PXAT unixms | KEEPTTL } FIELDS 1 field value", weight: 10},
	// Redis 8.6 crashes when a field that has a deadline is named twice.
	{line: "HSETEX hash FIELDS 2 'f1 value 'f2 value { ( FNX | FXX ) | ( EX seconds | PX millis | EXAT unix | KEEPTTL ) }", weight: 10,
		neverMutated: true},
	{line: "HGETDEL hash FIELDS #field", weight: 6},
	{line: "HDEL hash field+"},
	{line: "HINCRBY hash field int"},
	{line: "HINCRBYFLOAT hash field float"},
	{line: "HSETNX hash field value"},
	{line: "HGETALL hash", comparison: pairs},
	{line: "HLEN hash"},
	{line: "RENAME hash hash"},
	{line: "COPY hash hash { DB db | REPLACE }"},
	{line: "MOVE hash db"},
	{line: "DUMP hash", comparison: exchange, weight: 6},
	{line: "DUMP string", comparison: exchange},
	{line: "DUMP zset", comparison: exchange},
	{line: "SET string value", weight: 8},
	// Redis replies twice to GET with a digest of the wrong length, so the two are never combined
	// here.
	{line: "SET string little { ( IFEQ little | IFNE little | IFDEQ digest | IFDNE digest ) | GET | ( EX seconds | PXAT unixms | " +
		"KEEPTTL ) }", weight: 20, neverMutated: true},
	{line: "SET string value ( IFEQ | IFNE | IFDEQ | IFDNE ) little { EX seconds | PX millis | KEEPTTL }", weight: 8, neverMutated: true},
	{line: "DELEX string [ ( IFEQ | IFNE | IFDEQ | IFDNE | NOPE ) little ]", weight: 6},
	{line: "DELEX string ( IFDEQ | IFDNE ) digest", weight: 6},
	{line: "DIGEST string", weight: 4},
	{line: "MSETEX 1 string value { ( NX | XX ) | ( EX seconds | PX millis | EXAT unix | PXAT unixms | KEEPTTL ) }", weight: 4},
	{line: "MSETEX 2 string value string value { ( NX | XX ) | ( EX seconds | PX millis | EXAT unix | PXAT unixms | KEEPTTL ) }",
		weight: 4},
	{line: "ZADD zset moment member", neverMutated: true},
	{line: "ZRANK zset member [ ( WITHSCORE | NOPE ) ]", notInMulti: true},
	{line: "ZREVRANK zset member [ ( WITHSCORE | NOPE ) ]", notInMulti: true},
	{line: "SETBIT bits bitoffset bit", notWhenWatched: rowSetBit, weight: 8},
	{line: "BITOP ( DIFF | DIFF1 | ANDOR | ONE ) bits bits+"},
	{line: "CLIENT NO-TOUCH ( ON | OFF | NOPE )", notInMulti: true, weight: 1},
}
