package router

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
)

// This file splits a command or a transaction by slots, and joins the replies.

// NotApplied is part of each error which promises that a command had no effect.
const NotApplied = "; the command was not applied"

const malformedReply = "-ERR a shard has sent a reply that does not fit the command\r\n"

// splitRequest says where the replies to the commands of a request are.
type splitRequest struct {
	isTransaction bool
	commands      []splitCommand
}

type splitCommand struct {
	spec        *command.Spec
	sources     []source // none if its arguments are incomplete
	sourceOfKey []int    // for each key, an index in sources
}

// source is a command in one of the request's pieces.
type source struct{ pieceIndex, commandIndex int }

func (r *Round) addSplit(commands []Command, isTransaction bool) *splitRequest {
	s := &splitRequest{isTransaction: isTransaction, commands: make([]splitCommand, len(commands))}
	var pieces [][]Command
	pieceOfSlot := map[int]int{}
	for i, whole := range commands {
		c, divided := &s.commands[i], []Command{whole}
		switch c.spec = whole.Spec; whole.Slot {
		case Several:
			divided, c.sourceOfKey = divide(whole)
		case slot.None: // such as PING, which any shard can answer
			divided[0].Slot = firstSlot(commands)
		}
		for _, d := range divided {
			at, ok := pieceOfSlot[d.Slot]
			if !ok {
				at, pieceOfSlot[d.Slot], pieces = len(pieces), len(pieces), append(pieces, nil)
			}
			c.sources, pieces[at] = append(c.sources, source{at, len(pieces[at])}), append(pieces[at], d)
		}
	}
	for _, p := range pieces {
		r.addPiece(p[0].Slot, p, isTransaction)
	}
	return s
}

func firstSlot(commands []Command) int {
	c := commands[slices.IndexFunc(commands, func(c Command) bool { return c.Slot != slot.None })]
	if c.Slot == Several {
		return slot.Of(c.Args[c.Spec.Keys.Positions(nil, c.Args)[0]])
	}
	return c.Slot
}

// divide returns one command for each slot, or none if the last key lacks a value.
func divide(whole Command) (divided []Command, indexOfKey []int) {
	args, step := whole.Args, 1+whole.Spec.Split.ValuesPerKey
	positions := whole.Spec.Keys.Positions(nil, args)
	first, end := positions[0], positions[len(positions)-1]+step
	if end > len(args) {
		return nil, nil
	}
	indexOfSlot := make(map[int]int, min(len(positions), slot.Count))
	indexOfKey = make([]int, len(positions))
	for key, at := range positions {
		n := slot.Of(args[at])
		i, ok := indexOfSlot[n]
		if !ok {
			i, indexOfSlot[n], divided = len(divided), len(divided), append(divided, Command{whole.Spec, args[:first:first], n})
		}
		divided[i].Args, indexOfKey[key] = append(divided[i].Args, args[at:at+step]...), i
	}
	for i := range divided {
		d := &divided[i]
		if whole.Spec.Split.CountsKeys {
			d.Args[first-1] = []byte(strconv.Itoa((len(d.Args) - first) / step))
		}
		d.Args = append(d.Args, args[end:]...)
	}
	return divided, indexOfKey
}

func (s *splitRequest) join(pieces []piece) []byte {
	replies, writes := make([][]byte, len(pieces)), false
	for i := range pieces {
		replies[i], writes = pieces[i].reply, writes || !pieces[i].isRead
	}
	if !s.isTransaction {
		return s.commands[0].appendReply(nil, replies)
	}
	if failure := failureOf(replies, writes); failure != nil {
		return failure
	}
	elements := make([][][]byte, len(pieces))
	for i := range pieces {
		if elements[i] = Elements(replies[i]); len(elements[i]) != pieces[i].replyCount-2 {
			return []byte(malformedReply)
		}
	}
	joined := resp.AppendHeader(nil, '*', len(s.commands))
	for _, c := range s.commands {
		replies = replies[:0]
		for _, from := range c.sources {
			replies = append(replies, elements[from.pieceIndex][from.commandIndex])
		}
		joined = c.appendReply(joined, replies)
	}
	return joined
}

// appendReply joins the replies of the command's sources.
func (c *splitCommand) appendReply(dst []byte, replies [][]byte) []byte {
	switch failure := failureOf(replies, c.spec.Write != nil); {
	case failure != nil:
		return append(dst, failure...)
	case len(replies) == 0:
		return command.WrongArity(strings.ToLower(c.spec.Name)).Append(dst, resp.RESP2)
	case len(replies) == 1, c.spec.Split.Join == command.JoinEqual:
		return append(dst, replies[0]...)
	case c.spec.Split.Join == command.JoinSum:
		sum := 0
		for _, reply := range replies {
			n, _ := SplitHeader(reply)
			sum += n
		}
		return resp.AppendHeader(dst, ':', sum)
	}
	start, size := len(dst), 0
	for i := range replies {
		size += len(replies[i])
		_, replies[i] = SplitHeader(replies[i])
	}
	dst = resp.AppendHeader(slices.Grow(dst, size), '*', len(c.sourceOfKey))
	for _, i := range c.sourceOfKey {
		n := lengthOf(replies[i])
		if n == 0 {
			return append(dst[:start], malformedReply...)
		}
		dst, replies[i] = append(dst, replies[i][:n]...), replies[i][n:]
	}
	return dst
}

// failureOf returns the error of a request with these replies, or nil if none is an error.
func failureOf(replies [][]byte, writes bool) []byte {
	i := slices.IndexFunc(replies, func(reply []byte) bool { return reply[0] == '-' })
	switch {
	case i < 0:
		return nil
	case !writes || !slices.ContainsFunc(replies, func(reply []byte) bool { return !bytes.Equal(reply, replies[i]) }):
		return replies[i]
	}
	cause := resp.Error(string(bytes.TrimSpace(replies[i][1:])))
	return PartlyApplied(cause, "other parts of the command may have been applied").Encode(resp.RESP2)
}

// PartlyApplied turns the error of one shard into that of a command which has had an effect on
// others. Clients take codes such as NOQUORUM and TRYAGAIN to mean that nothing was applied, so
// those become CLUSTERDOWN.
func PartlyApplied(cause resp.Value, effect string) resp.Value {
	code, text, _ := strings.Cut(strings.Replace(string(cause.Text()), NotApplied, "", 1), " ")
	switch code {
	case "NOQUORUM", "TRYAGAIN", "LOADING", "BUSY":
		code = "CLUSTERDOWN"
	case "EXECABORT":
		code, text = "ERR", "a shard has discarded its part of the transaction"
	}
	return resp.Error(code + " " + text + "; " + effect)
}
