// Package lockpb defines the messages of etcd's Lock and Election services.
//
// etcd publishes their generated code only in its server module, which would bring along all
// dependencies of etcd's server. Generating a copy is no better: a program that embeds a node and
// also imports etcd's package would register the same names twice, which panics. So the messages
// are dynamic, and are not in the global registry.
package lockpb

import (
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

const header = "header:.etcdserverpb.ResponseHeader"

// definitions has a line for each message: its name, and its fields in the order of their numbers.
var definitions = []string{
	"LockRequest      name:bytes lease:int64",
	"LockResponse     " + header + " key:bytes",
	"UnlockRequest    key:bytes",
	"UnlockResponse   " + header,
	"LeaderKey        name:bytes key:bytes rev:int64 lease:int64",
	"CampaignRequest  name:bytes lease:int64 value:bytes",
	"CampaignResponse " + header + " leader:LeaderKey",
	"ProclaimRequest  leader:LeaderKey value:bytes",
	"ProclaimResponse " + header,
	"LeaderRequest    name:bytes",
	"LeaderResponse   " + header + " kv:.mvccpb.KeyValue",
	"ResignRequest    leader:LeaderKey",
	"ResignResponse   " + header,
}

var messages = define()

func define() protoreflect.MessageDescriptors {
	file := &descriptorpb.FileDescriptorProto{Name: new("lock.proto"), Package: new("lockpb"), Syntax: new("proto3")}
	for _, m := range []proto.Message{&pb.ResponseHeader{}, &mvccpb.KeyValue{}} {
		file.Dependency = append(file.Dependency, m.ProtoReflect().Descriptor().ParentFile().Path())
	}
	for _, line := range definitions {
		words := strings.Fields(line)
		message := &descriptorpb.DescriptorProto{Name: &words[0]}
		for i, word := range words[1:] {
			name, kind, _ := strings.Cut(word, ":")
			field := &descriptorpb.FieldDescriptorProto{Name: &name, Number: new(int32(i + 1))}
			switch kind {
			case "bytes":
				field.Type = descriptorpb.FieldDescriptorProto_TYPE_BYTES.Enum()
			case "int64":
				field.Type = descriptorpb.FieldDescriptorProto_TYPE_INT64.Enum()
			default:
				field.Type, field.TypeName = descriptorpb.FieldDescriptorProto_TYPE_MESSAGE.Enum(), &kind
			}
			message.Field = append(message.Field, field)
		}
		file.MessageType = append(file.MessageType, message)
	}
	d, err := protodesc.NewFile(file, protoregistry.GlobalFiles)
	if err != nil {
		panic("lockpb: " + err.Error())
	}
	return d.Messages()
}

// Message is a request or a reply. Its methods panic if it has no field of that name and type.
type Message struct{ m protoreflect.Message }

// New returns an empty message of a type, such as LockRequest.
func New(name string) Message {
	return Message{dynamicpb.NewMessage(messages.ByName(protoreflect.Name(name)))}
}

// ProtoReflect makes Message a proto.Message.
func (m Message) ProtoReflect() protoreflect.Message { return m.m }

func (m Message) field(name string) protoreflect.FieldDescriptor {
	return m.m.Descriptor().Fields().ByName(protoreflect.Name(name))
}

// Bytes returns a field of type bytes.
func (m Message) Bytes(name string) []byte { return m.m.Get(m.field(name)).Bytes() }

// Int returns a field of type int64.
func (m Message) Int(name string) int64 { return m.m.Get(m.field(name)).Int() }

// Nested returns a field that is a message, and whether it is set.
func (m Message) Nested(name string) (Message, bool) {
	return Message{m.m.Get(m.field(name)).Message()}, m.m.Has(m.field(name))
}

// WithBytes sets a field of type bytes, and returns m.
func (m Message) WithBytes(name string, b []byte) Message {
	return m.with(name, protoreflect.ValueOfBytes(b))
}

// WithInt sets a field of type int64, and returns m.
func (m Message) WithInt(name string, n int64) Message {
	return m.with(name, protoreflect.ValueOfInt64(n))
}

// WithNested sets a field that is a message, and returns m.
func (m Message) WithNested(name string, nested proto.Message) Message {
	return m.with(name, protoreflect.ValueOfMessage(nested.ProtoReflect()))
}

func (m Message) with(name string, v protoreflect.Value) Message {
	m.m.Set(m.field(name), v)
	return m
}
