package differential

var stringCommands = []command{
	{line: "SET string value", weight: 20},
	{line: "SET string value { ( NX | XX ) | GET | ( EX seconds | PX millis | EXAT unix | PXAT unixms | KEEPTTL ) }", weight: 12},
	{line: "GET string", weight: 8},
	{line: "MGET string+"},
	{line: "MSET ( string value )+"},
	{line: "MSETNX ( string value )+"},
	{line: "SETNX string value"},
	{line: "SETEX string seconds value"},
	{line: "PSETEX string millis value"},
	{line: "GETSET string value"},
	{line: "GETDEL string"},
	{line: "GETEX string { EX seconds | PX millis | EXAT unix | PXAT unixms | PERSIST }", weight: 6},
	{line: "APPEND string value", weight: 6},
	{line: "STRLEN string"},
	{line: "INCR string"},
	{line: "DECR string"},
	{line: "INCRBY string int", weight: 8},
	{line: "DECRBY string int", weight: 8},
	{line: "INCRBYFLOAT string float", weight: 10},
	{line: "SETRANGE string offset value", weight: 6},
	{line: "GETRANGE string index index", weight: 6},
	{line: "SUBSTR string index index"},
	{line: "LCS string string { LEN | IDX | MINMATCHLEN count | WITHMATCHLEN }", weight: 6},
}

var bitmapCommands = []command{
	{line: "SETBIT bits bitoffset bit", weight: 12, notWhenWatched: rowSetBit},
	{line: "SET bits value", weight: 6},
	{line: "GETBIT bits bitoffset", weight: 6},
	{line: "BITCOUNT bits [ index index [ ( BIT | BYTE | NIT ) ] ]", weight: 8},
	{line: "BITPOS bits bit [ index [ index [ ( BIT | BYTE | NIT ) ] ] ]", weight: 8},
	{line: "BITOP ( AND | OR | XOR | NOT | NOPE ) bits bits+", weight: 8},
	{line: "BITFIELD bits bitfield+", weight: 24, notWhenWatched: rowSetBit},
	{line: "BITFIELD_RO bits bitread+", weight: 4},
}
