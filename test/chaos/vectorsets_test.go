package chaos

import (
	"encoding/binary"
	"math"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// stepVectors models a vector set as a sorted set. The member with the score y has the vector
// (1, y), so a search for (1, 0) returns the members in the order of their scores.
func stepVectors(state string, args []string) (reply, next string) {
	scores := pairs(state)
	switch args[0] {
	case "VADD":
		return stepSorted(scores, []string{"ZADD", args[1], args[5], args[6]})
	case "VREM":
		return stepSorted(scores, []string{"ZREM", args[1], args[2]})
	case "VCARD":
		return number(len(scores)), state
	}
	var names []string
	for y := '1'; y <= '9'; y++ {
		for _, item := range items(state) {
			if name, ok := strings.CutSuffix(item, "="+string(y)); ok {
				names = append(names, name)
			}
		}
	}
	return bulks(names), state
}

// readVectors returns the members of a vector set, each followed by its vector as the change feed
// shows it.
func readVectors(ask func(args ...string) wire.Reply, key string) (list []string) {
	for _, name := range texts(ask("VRANGE", key, "-", "+")) {
		var blob []byte
		for _, text := range texts(ask("VEMB", key, name)) {
			x, _ := strconv.ParseFloat(text, 32)
			blob = binary.LittleEndian.AppendUint32(blob, math.Float32bits(float32(x)))
		}
		list = append(list, name, string(blob))
	}
	return list
}
