package differential

// Families that Redis 7.0 cannot judge: see peer.takes.
const (
	familyNewer        = "newer"
	familyNewerStreams = "newer-streams"
	familyValkey       = "valkey"
)

// newerStreamCommands need the family "streams" beside them. IDMP needs the clock: see TestDifferentialOnce.
var newerStreamCommands = []command{
	{line: "XDELEX stream { KEEPREF | DELREF | ACKED } IDS #entryid [ ACKED ]", often: 6},
	{line: "XACKDEL stream group [ ( KEEPREF | DELREF | ACKED ) ] IDS #entryid", often: 10},
	{line: "XTRIM stream ( MAXLEN count | MINID entryid ) ( KEEPREF | DELREF | ACKED )", plain: true},
	{line: "XADD stream ( KEEPREF | DELREF | ACKED ) ( MAXLEN count | MINID entryid ) newid field little", plain: true},
	{line: "XNACK stream group ( SILENT | FAIL ) IDS #entryid { RETRYCOUNT count | FORCE }"},
	{line: "XREADGROUP GROUP group consumer CLAIM 0 [ NOACK ] STREAMS stream groupid", law: claimed, plain: true},
	{line: "XCFGSET stream [ IDMP-DURATION count ] [ IDMP-MAXSIZE count ]", often: 2},
}

// valkeyCommands are the newer commands in the forms that Valkey has too.
var valkeyCommands = []command{
	{line: "HEXPIRE hash seconds [ ( NX | XX | GT | LT ) ] FIELDS #field", plain: true},
	{line: "HPEXPIREAT hash unixms [ ( NX | XX | GT | LT ) ] FIELDS #field", plain: true},
	{line: "HTTL hash FIELDS #field", law: near, plain: true},
	{line: "HPEXPIRETIME hash FIELDS #field", law: near, plain: true},
	{line: "HPERSIST hash FIELDS #field", plain: true},
	{line: "HGETEX hash [ ( EX seconds | PXAT unixms | PERSIST ) ] FIELDS #field", plain: true},
	{line: "HSETEX hash [ ( FNX | FXX ) ] [ ( EX seconds | PXAT unixms | KEEPTTL ) ] FIELDS 1 field value", plain: true},
	{line: "HGETDEL hash FIELDS #field", plain: true},
	{line: "SET string little [ IFEQ little ] [ GET ]", plain: true},
	{line: "DELIFEQ string little"},
	{line: "MSETEX 1 string value [ ( NX | XX ) ] [ ( EX seconds | KEEPTTL ) ]", plain: true},
}

// newerCommands are what came after Redis 7.0, and what it meets.
var newerCommands = []command{
	{line: "HSET hash field value [ field value ]", often: 16, plain: true},
	{line: "HEXPIRE hash seconds [ ( NX | XX | GT | LT ) ] FIELDS #field", often: 10},
	{line: "HPEXPIRE hash millis FIELDS #field { NX | XX | GT | LT }", often: 10},
	{line: "HEXPIREAT hash unix { NX | XX | GT | LT } FIELDS #field", often: 8},
	{line: "HPEXPIREAT hash unixms [ ( NX | XX | GT | LT ) ] FIELDS #field", often: 8},
	{line: "HTTL hash FIELDS #field", law: near, often: 6},
	{line: "HPTTL hash FIELDS #field", law: near, often: 6},
	{line: "HEXPIRETIME hash FIELDS #field", law: near, often: 6},
	{line: "HPEXPIRETIME hash FIELDS #field", law: near, often: 6},
	{line: "HPERSIST hash FIELDS #field", often: 8},
	{line: "HGETEX hash { EX seconds | PX millis | EXAT unix | PXAT unixms | PERSIST | FIELDS #field }"},
	{line: "HGETEX hash [ ( EX seconds | PX millis | EXAT unix | PXAT unixms | PERSIST ) ] FIELDS #field", often: 10},
	{line: "HSETEX hash { FNX | FXX | EX seconds | PX millis | EXAT unix | PXAT unixms | KEEPTTL } FIELDS 1 field value", often: 10},
	// Redis 8.6 ends when a field that has a deadline is named twice.
	{line: "HSETEX hash FIELDS 2 'f1 value 'f2 value { ( FNX | FXX ) | ( EX seconds | PX millis | EXAT unix | KEEPTTL ) }", often: 10, plain: true},
	{line: "HGETDEL hash FIELDS #field", often: 6},
	{line: "HDEL hash field+"},
	{line: "HINCRBY hash field int"},
	{line: "HINCRBYFLOAT hash field float"},
	{line: "HSETNX hash field value"},
	{line: "HGETALL hash", law: pairs},
	{line: "HLEN hash"},
	{line: "RENAME hash hash"},
	{line: "COPY hash hash { DB db | REPLACE }"},
	{line: "MOVE hash db"},
	{line: "DUMP hash", law: exchange, often: 6},
	{line: "DUMP string", law: exchange},
	{line: "DUMP zset", law: exchange},
	{line: "SET string value", often: 8},
	// Redis answers twice to GET with a digest of another length, so that the two never meet here.
	{line: "SET string little { ( IFEQ little | IFNE little | IFDEQ digest | IFDNE digest ) | GET | ( EX seconds | PXAT unixms | KEEPTTL ) }", often: 20, plain: true},
	{line: "SET string value ( IFEQ | IFNE | IFDEQ | IFDNE ) little { EX seconds | PX millis | KEEPTTL }", often: 8, plain: true},
	{line: "DELEX string [ ( IFEQ | IFNE | IFDEQ | IFDNE | NOPE ) little ]", often: 6},
	{line: "DELEX string ( IFDEQ | IFDNE ) digest", often: 6},
	{line: "DIGEST string", often: 4},
	{line: "MSETEX 1 string value { ( NX | XX ) | ( EX seconds | PX millis | EXAT unix | PXAT unixms | KEEPTTL ) }", often: 4},
	{line: "MSETEX 2 string value string value { ( NX | XX ) | ( EX seconds | PX millis | EXAT unix | PXAT unixms | KEEPTTL ) }", often: 4},
	{line: "ZADD zset moment member", plain: true},
	{line: "ZRANK zset member [ ( WITHSCORE | NOPE ) ]", alone: true},
	{line: "ZREVRANK zset member [ ( WITHSCORE | NOPE ) ]", alone: true},
	{line: "SETBIT bits bitoffset bit", free: rowSetBit, often: 8},
	{line: "BITOP ( DIFF | DIFF1 | ANDOR | ONE ) bits bits+"},
	{line: "CLIENT NO-TOUCH ( ON | OFF | NOPE )", alone: true, often: 1},
}
