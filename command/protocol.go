package command

import (
	"strings"

	"github.com/redoubt-db/redoubt/resp"
)

// ProtocolExample is the reply of DEBUG PROTOCOL: one value of each type, for tests of clients and
// scripts.
func ProtocolExample(kind []byte, p resp.Protocol) resp.Value {
	numbers := []resp.Value{resp.Int(0), resp.Int(1), resp.Int(2)}
	switch strings.ToLower(string(kind)) {
	case "string":
		return resp.BulkString("Hello World")
	case "integer":
		return resp.Int(12345)
	case "double":
		return resp.Double(3.141)
	case "bignum":
		return resp.BigNumber("1234567999999999999999999999999999999")
	case "null":
		return resp.Null()
	case "array":
		return resp.Array(numbers...)
	case "set":
		return resp.Set(numbers...)
	case "map":
		return resp.Map(numbers[0], resp.Bool(false), numbers[1], resp.Bool(true), numbers[2], resp.Bool(false))
	case "attrib":
		return exampleAttribute(p)
	case "push":
		if p < resp.RESP3 {
			return resp.Error("ERR RESP2 is not supported by this command")
		}
		b := resp.Push(resp.BulkString("server-cpu-usage"), resp.Int(42)).Append(nil, p)
		return resp.Raw(resp.BulkString("Some real reply following the push reply").Append(b, p))
	case "true":
		return resp.Bool(true)
	case "false":
		return resp.Bool(false)
	case "verbatim":
		return resp.Verbatim("This is a verbatim\nstring")
	}
	return resp.Error("ERR Wrong protocol type name. Please use one of the following: " +
		"string|integer|double|bignum|null|array|set|map|attrib|push|verbatim|true|false")
}

// exampleAttribute writes RESP3's attribute by hand; nothing else has one.
func exampleAttribute(p resp.Protocol) resp.Value {
	var b []byte
	if p >= resp.RESP3 {
		b = append(b, "|1\r\n"...)
		b = resp.BulkString("key-popularity").Append(b, p)
		b = resp.Array(resp.BulkString("key:123"), resp.Int(90)).Append(b, p)
	}
	return resp.Raw(resp.BulkString("Some real reply following the attribute").Append(b, p))
}
