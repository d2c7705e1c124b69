package command

import (
	"math"
	"strconv"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/search"
)

// Cursors are those of FT.AGGREGATE on one node.
type Cursors = search.Cursors

const errCursorInMulti Error = "ERR FT.CURSOR is not allowed in a transaction"

// ftAggregate opens a cursor only when its reply is certain to be sent, since a read may be
// repeated.
func ftAggregate(c *ReadCall) (resp.Value, error) {
	var paged func() resp.Value
	v, err := c.readIndex(c.noSuchIndex(), func(x *search.Index, source search.Source) (resp.Value, error) {
		g, err := search.ParseAggregation(x, c.From(2), source)
		if err != nil {
			return resp.None, err
		}
		rows, err := g.Run(source)
		switch {
		case !g.WithCursor:
			return rowsReply(rows, g.Skipped, c.Proto), err
		case c.Cursors == nil:
			return pageReply(rows, 0, c.Proto), err
		}
		paged = func() resp.Value {
			page, id := c.Cursors.Open(x, g.Paging, rows)
			return c.encoded(pageReply(page, id, c.Proto))
		}
		return resp.Null(), err
	})
	if err == nil && paged != nil && c.View.Need() == 0 {
		c.View.Unlocked(func() { v = paged() })
	}
	return v, err
}

// encoded returns a value as a long reply, which is subject to the limit of replies.
func (c *ReadCall) encoded(v resp.Value) resp.Value {
	reply := c.startReply()
	reply.Put(v)
	return reply.Value()
}

// rowsReply reports a total that includes the rows which a LIMIT has skipped.
func rowsReply(rows [][]search.Property, skipped int, p resp.Protocol) resp.Value {
	list := make([]resp.Value, len(rows))
	for i, row := range rows {
		list[i] = propertiesReply(row)
		if p == resp.RESP3 {
			list[i] = resp.Map(resp.Simple("extra_attributes"), list[i], resp.Simple("values"), resp.Array())
		}
	}
	return resultsReply(len(rows)+skipped, list, p)
}

func pageReply(rows [][]search.Property, cursor int64, p resp.Protocol) resp.Value {
	return resp.Array(rowsReply(rows, 0, p), resp.Int(cursor))
}

func ftCursor(c *ReadCall) (v resp.Value, err error) {
	id, isID := parseInt(c.At(3))
	count, isCount := int64(0), c.Len() == 4
	if c.Len() == 6 && c.Is(1, "READ") && c.Is(4, "COUNT") {
		count, isCount = parseInt(c.At(5))
	}
	switch {
	case !c.Is(1, "READ") && !c.Is(1, "DEL"):
		return resp.None, Error("Unknown subcommand")
	case !isID:
		return resp.None, Error("Bad cursor ID")
	case !isCount || count < 0:
		return resp.None, Error("Bad value for COUNT")
	case c.Cursors == nil:
		return resp.None, errCursorInMulti
	case c.View.DefersLongReads():
		c.View.DeferRead()
		return resp.Null(), nil
	}
	notFound := Error("Cursor does not exist")
	if c.Is(1, "READ") {
		notFound = Error("Cursor not found, id: " + strconv.FormatInt(id, 10))
	}
	if err := c.checkCursor(id, notFound); err != nil {
		return resp.None, err
	}
	if c.Is(1, "DEL") {
		c.Cursors.Close(id)
		return resp.OK(), nil
	}
	page, next, ok := c.Cursors.Read(id, int(min(count, math.MaxInt32)))
	if !ok {
		return resp.None, notFound
	}
	c.View.Unlocked(func() { v = c.encoded(pageReply(page, next, c.Proto)) })
	return v, nil
}

// checkCursor returns an error unless a cursor belongs to the index in argument 2, and the user may
// read the keys from which its rows come.
func (c *ReadCall) checkCursor(id int64, notFound Error) error {
	named, err := c.index(string(c.At(2)), errIndexUnknown)
	if err != nil {
		return err
	}
	x := c.Cursors.Index(id)
	if x == nil || x.Name != named.Name {
		return notFound
	}
	return c.checkIndex(c.Scripting, c.At(0), x, acl.ReadKey)
}
