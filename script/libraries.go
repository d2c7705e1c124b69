// Package script has what Redis adds to Lua, for the scripts that clients send.
package script

import "github.com/redoubt-db/redoubt/script/lua"

// AddLibraries adds cjson, cmsgpack, struct and bit to the globals.
func AddLibraries(s *lua.State) {
	addJSON(s)
	addMsgpack(s)
	addStruct(s)
	addBit(s)
}

// Costs of library functions, in steps.
const (
	bytesPerStep    = 4
	stepsPerElement = 15 // for each element of a table, including its slot
	stepsPerNumber  = 15 // for writing a number with a fraction
	stepsPerField   = 6  // for each field in a format of struct
	stepsPerBits    = 4  // for each operation of bit
)

// Steps that the strict rules add.
const (
	workOfEscape = 6   // in a string of JSON
	workOfField  = 10  // in a format of struct, or a value of MessagePack
	workOfHash   = 80  // redis.sha1hex
	workOfLine   = 100 // a line for the log, or a reply that must be one line
	workOfWord   = 40  // an argument of redis.log or redis.acl_check_cmd
	workOfTable  = 30  // a table in a reply, in which the special names are looked up, or in JSON
)

// luaStackMax is how many values a library function can have on Lua's stack in Redis, including its
// arguments. Scripts reach this limit when they ask for too many results.
const luaStackMax = 8000

// bytesOfResult is the memory per result of a function that may return thousands.
const bytesOfResult = 16
