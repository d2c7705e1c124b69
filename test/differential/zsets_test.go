package differential

var zsetCommands = []command{
	{line: "ZADD zset ( score member )+", weight: 24},
	{line: "ZADD zset { ( NX | XX ) | ( GT | LT ) | CH } ( score member )+", weight: 16},
	{line: "ZADD zset { ( NX | XX ) | ( GT | LT ) | CH } INCR score member [ score member ]", weight: 8},
	{line: "ZINCRBY zset score member", weight: 8},
	{line: "ZREM zset member+", weight: 10},
	{line: "ZSCORE zset member"},
	{line: "ZMSCORE zset member+"},
	{line: "ZCARD zset"},
	{line: "ZCOUNT zset min max", weight: 6},
	{line: "ZRANK zset member", weight: 6},
	{line: "ZREVRANK zset member", weight: 6},
	{line: "ZRANGE zset index index { WITHSCORES | REV }", weight: 8},
	{line: "ZRANGE zset min max { BYSCORE | WITHSCORES | REV | LIMIT index count }", weight: 4},
	{line: "ZRANGE zset min max BYSCORE { WITHSCORES | REV | LIMIT index count }", weight: 8},
	{line: "ZREVRANGE zset index index [ WITHSCORES ]"},
	{line: "ZRANGEBYSCORE zset min max { WITHSCORES | LIMIT index count }", weight: 6},
	{line: "ZREVRANGEBYSCORE zset max min { WITHSCORES | LIMIT index count }", weight: 6},
	{line: "ZRANGESTORE zset zset index index { REV }"},
	{line: "ZRANGESTORE zset zset min max BYSCORE { REV | LIMIT index count }"},
	{line: "ZREMRANGEBYRANK zset index index", weight: 3},
	{line: "ZREMRANGEBYSCORE zset min max", weight: 3},
	{line: "ZPOPMIN zset [ count ]", weight: 6},
	{line: "ZPOPMAX zset [ count ]", weight: 6},
	{line: "ZMPOP #zset ( MIN | MAX | MID ) [ COUNT count ]", weight: 6},
	{line: "BZPOPMIN zset+ timeout", weight: 2},
	{line: "BZPOPMAX zset+ timeout", weight: 2},
	{line: "BZMPOP timeout #zset ( MIN | MAX ) [ COUNT count ]", weight: 2},
	{line: "ZUNION #zsource { WEIGHTS weights | AGGREGATE ( SUM | MIN | MAX | AVG ) | WITHSCORES }", weight: 6},
	{line: "ZINTER #zsource { WEIGHTS weights | AGGREGATE ( SUM | MIN | MAX | AVG ) | WITHSCORES }", weight: 6},
	{line: "ZDIFF #zsource { WITHSCORES }", weight: 6},
	{line: "ZUNIONSTORE zset #zsource { WEIGHTS weights | AGGREGATE ( SUM | MIN | MAX | AVG ) }"},
	{line: "ZINTERSTORE zset #zsource { WEIGHTS weights | AGGREGATE ( SUM | MIN | MAX | AVG ) }"},
	{line: "ZDIFFSTORE zset #zsource"},
	{line: "ZINTERCARD #zsource [ LIMIT count ]"},
	{line: "ZRANDMEMBER zset [ signed [ ( WITHSCORES | NOPE ) ] ]", comparison: randomChoice, weight: 6},
	{line: "ZRANDMEMBER zset 10000", comparison: unordered, weight: 2, neverMutated: true},
	{line: "ZRANDMEMBER zset 10000 WITHSCORES", comparison: pairs, weight: 2, neverMutated: true},
	{line: "ZSCAN zset cursor { MATCH pattern | COUNT scans }", comparison: scan},
	{line: "OBJECT ENCODING zset"},

	{line: "ZADD lexset ( 0 member )+", weight: 8, neverMutated: true},
	{line: "ZREM lexset member+", weight: 4},
	{line: "SET lexset value", weight: 1, neverMutated: true},
	{line: "DEL lexset", weight: 2, neverMutated: true},
	{line: "ZLEXCOUNT lexset minlex maxlex"},
	{line: "ZRANGEBYLEX lexset minlex maxlex { LIMIT index count }"},
	{line: "ZREVRANGEBYLEX lexset maxlex minlex { LIMIT index count }"},
	{line: "ZRANGE lexset minlex maxlex BYLEX { WITHSCORES | REV | LIMIT index count }", weight: 6},
	{line: "ZRANGESTORE lexset lexset minlex maxlex BYLEX { REV | LIMIT index count }"},
	{line: "ZREMRANGEBYLEX lexset minlex maxlex", weight: 2},
}

var sortCommands = []command{
	{line: "SORT sortable ALPHA { LIMIT index count | ASC | DESC | GET get | GET get }", weight: 6},
	{line: "SORT sortable { LIMIT index count | ASC | DESC | GET get }", weight: 6},
	{line: "SORT sortable BY by { ASC | DESC | GET get | ALPHA }", comparison: unordered},
	// Without sorting, the order of a set is unspecified, and any key may hold a set. A stored
	// result always has an order.
	{line: "SORT sortable BY 'nosort { DESC | GET get }", comparison: unordered},
	{line: "SORT sortable BY 'nosort LIMIT index count { DESC }", comparison: shape},
	{line: "SORT sortable BY 'nosort { LIMIT index count | DESC | GET get } STORE list"},
	{line: "SORT sortable [ ALPHA ] { LIMIT index count | DESC | GET get } STORE list", weight: 6},
	{line: "SORT_RO sortable { LIMIT index count | ALPHA | ASC | DESC | GET get }", weight: 6},
	{line: "SORT_RO sortable BY 'w_* { DESC }"},
	{line: "SORT_RO sortable { STORE list }", weight: 1},
	// These create the data to sort, and the weights. They are numbers, because SORT fails at the
	// first value that is not.
	{line: "RPUSH list count+", weight: 6},
	{line: "SADD set count+", weight: 4},
	{line: "ZADD zset ( score count )+", weight: 4},
	{line: "SET string int", weight: 4},
	{line: "MSET 'w_1 int 'w_2 int 'w_3 float 'w_a value", weight: 2},
	{line: "HSET hash 'f1 int 'f2 value", weight: 4},
	{line: "DEL key+", weight: 8},
}

// Members that are equally far away may come in any order, so those that are sorted show how far
// they are.
var geoCommands = []command{
	{line: "GEOADD geo { ( NX | XX ) | CH } ( lon lat member )+", weight: 24},
	{line: "GEODIST geo member member [ unit ]", weight: 6},
	{line: "GEOHASH geo member*"},
	{line: "GEOPOS geo member*"},
	{line: "GEOSEARCH geo ( FROMLONLAT lon lat | FROMMEMBER member ) ( BYRADIUS radius unit | BYBOX radius radius unit ) { WITHCOORD | " +
		"WITHDIST | WITHHASH }", comparison: unordered, weight: 8},
	{line: "GEOSEARCH geo { FROMLONLAT lon lat | FROMMEMBER member | BYRADIUS radius unit | BYBOX radius radius unit | WITHHASH }",
		comparison: unordered},
	{line: "GEOSEARCH geo ( FROMLONLAT lon lat | FROMMEMBER member ) ( BYRADIUS radius unit | BYBOX radius radius unit ) ( ASC | DESC ) " +
		"{ COUNT count | WITHCOORD | WITHHASH } WITHDIST", comparison: ties, weight: 8},
	{line: "GEOSEARCH geo FROMLONLAT lon lat BYRADIUS radius unit COUNT count ANY", comparison: shape},
	{line: "GEOSEARCHSTORE geo geo ( FROMLONLAT lon lat | FROMMEMBER member ) ( BYRADIUS radius unit | BYBOX radius radius unit ) { " +
		"STOREDIST | ASC | DESC }"},
	{line: "GEORADIUS geo lon lat radius unit { WITHCOORD | WITHDIST | WITHHASH }", comparison: unordered},
	{line: "GEORADIUS geo lon lat radius unit ( ASC | DESC ) { COUNT count | WITHCOORD | WITHHASH } WITHDIST", comparison: ties},
	{line: "GEORADIUS geo lon lat radius unit { STORE geo | STOREDIST zset | WITHDIST }", comparison: unordered},
	{line: "GEORADIUS_RO geo lon lat radius unit { WITHCOORD | WITHDIST | WITHHASH }", comparison: unordered},
	{line: "GEORADIUS_RO geo lon lat radius unit ( ASC | DESC ) { COUNT count | WITHCOORD | WITHHASH } WITHDIST", comparison: ties},
	{line: "GEORADIUS_RO geo lon lat radius unit COUNT count ANY", comparison: shape, weight: 2},
	{line: "GEORADIUS_RO geo lon lat radius unit STORE geo", weight: 1},
	{line: "GEORADIUS geo lon lat radius unit COUNT count ANY", comparison: shape, weight: 2},
	{line: "GEORADIUSBYMEMBER geo member radius unit COUNT count ANY", comparison: shape, weight: 2},
	{line: "GEORADIUSBYMEMBER_RO geo member radius unit COUNT count ANY", comparison: shape, weight: 2},
	{line: "GEORADIUSBYMEMBER geo member radius unit ( ASC | DESC ) { COUNT count | WITHCOORD | WITHHASH } WITHDIST", comparison: ties},
	{line: "GEORADIUSBYMEMBER_RO geo member radius unit ( ASC | DESC ) { COUNT count | WITHCOORD | WITHHASH } WITHDIST", comparison: ties},
	// Without a limit that takes effect, the stored result does not depend on the order.
	{line: "GEOSEARCHSTORE geo geo FROMLONLAT lon lat BYRADIUS 30000 KM COUNT 1000 ( ANY | ASC )", weight: 2, neverMutated: true},
	{line: "GEORADIUSBYMEMBER geo member radius unit { WITHCOORD | WITHDIST | WITHHASH }", comparison: unordered},
	{line: "GEORADIUSBYMEMBER geo member radius unit { STORE geo | STOREDIST zset | ASC }", comparison: unordered},
	{line: "GEORADIUSBYMEMBER_RO geo member radius unit { WITHCOORD | WITHDIST | WITHHASH }", comparison: unordered},
	{line: "ZRANGE geo 0 -1 WITHSCORES"},
	{line: "ZREM geo member+", weight: 6},
}

var hllCommands = []command{
	{line: "PFADD hll value*", weight: 12},
	{line: "PFADD hll member+", weight: 12},
	{line: "PFCOUNT hll hll+", weight: 8, neverMutated: true}, // for a single key, Redis caches the result in the value
	{line: "PFMERGE hll hll*", weight: 6},
	{line: "PFADD cached member+", weight: 6},
	{line: "PFCOUNT cached", weight: 6, neverMutated: true, notInMulti: true, notWhenWatched: rowCount}, // a write in Redis
	{line: "PFMERGE ( hll | cached ) cached+"},
	{line: "GET cached", weight: 2},
	{line: "DEL cached", weight: 2},
	{line: "GET hll", weight: 2},
	{line: "STRLEN hll", weight: 2},
	{line: "SET hll value", weight: 1},
	{line: "DEL hll", weight: 2},
	{line: "OBJECT ENCODING hll", weight: 1},
}
