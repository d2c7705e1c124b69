package main

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// A template is a command with placeholders. A # at the end of a word is the key number, with 12
// digits. [client.expand] lists the others.
type template []string

func words(line string) template { return strings.Fields(line) }

func (c *client) expand(word string, n int) string {
	switch word {
	case "<value>":
		return c.randomBytes(64)
	case "<number>":
		return strconv.Itoa(c.rng.IntN(1_000_000))
	case "<tag>":
		return "t" + strconv.Itoa(n%10)
	case "<text>":
		return c.randomText()
	case "<vector>":
		return c.randomVector()
	case "<json>":
		return c.randomJSON()
	}
	if prefix, ok := strings.CutSuffix(word, "#"); ok {
		return prefix + strconv.FormatInt(1e12+int64(n), 10)[1:]
	}
	return word
}

// randomBytes returns a value that cannot be compressed.
func (c *client) randomBytes(size int) string {
	value := make([]byte, size)
	must(c.source.Read(value))
	return string(value)
}

// randomText returns 30 words from w1 to w49999. As in a natural language, a word's frequency is
// about inversely proportional to its rank: w17 is in 15 % of the texts.
func (c *client) randomText() string {
	var text []byte
	for range 30 {
		text = fmt.Appendf(text, "w%d ", int(math.Pow(50_000, c.rng.Float64())))
	}
	return string(text)
}

// randomVector returns 384 FLOAT32.
func (c *client) randomVector() string {
	var blob []byte
	for range 384 {
		blob = binary.LittleEndian.AppendUint32(blob, math.Float32bits(float32(c.rng.NormFloat64())))
	}
	return string(blob)
}

// randomJSON returns an order of about 1 kB. Its last member is a counter.
func (c *client) randomJSON() string {
	items := make([]string, 12)
	for i := range items {
		items[i] = fmt.Sprintf(`{"sku":"%x","title":"%x","price":%d.95,"count":1}`, c.randomBytes(4), c.randomBytes(15), i)
	}
	return `{"paid":true,"items":[` + strings.Join(items, ",") + `],"visits":0}`
}
