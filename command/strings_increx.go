package command

import (
	"math"
	"math/big"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// Errors of INCREX.
const (
	errBoundsOrder    Error = "ERR LBOUND can't be greater than UBOUND"
	errNoExpiration   Error = "ERR ENX flag requires an expiration"
	errIncrementInt   Error = "ERR Increment is not an integer or out of range"
	errIncrementFloat Error = "ERR Increment is not a valid float"
	errByInfinity     Error = "ERR BYFLOAT increment cannot be Infinity"
	errValueInfinite  Error = "ERR value cannot be Infinity"
	errAddedOverflow  Error = "ERR applied increment would overflow"
	errAddedInfinite  Error = "ERR applied increment would be Infinity"
)

// incrExCall has the options of INCREX. Whether its bounds are integers depends on the increment, so they are read after all options.
type incrExCall struct {
	by, least, most int // indexes of the numbers; 0 if not given
	whole           int64
	fraction        *big.Float // the increment of BYFLOAT, else nil
	saturate        bool
	onlyNew         bool // ENX
	life            life
	expiry          expiry
}

// incrEx reads the options from argument 2 on. No option may come twice, which SET allows.
func (a args) incrEx() (o incrExCall, err error) {
	o.expiry.name, o.whole = "increx", 1
	for i := 2; i < len(a); {
		n := o.option(a, i)
		if n == 0 {
			return o, errSyntax
		}
		if o.by == i+1 {
			if err := o.readIncrement(a); err != nil {
				return o, err
			}
		}
		i += n
	}
	if o.onlyNew && o.life == lifePersist {
		return o, errSyntax
	}
	return o, nil
}

// option reads the option at argument i and returns how many arguments it took; 0 is a syntax error.
func (o *incrExCall) option(a args, i int) int {
	var number *int
	var flag *bool
	switch {
	case a.Is(i, "BYINT"), a.Is(i, "BYFLOAT"):
		number = &o.by
	case a.Is(i, "LBOUND"):
		number = &o.least
	case a.Is(i, "UBOUND"):
		number = &o.most
	case a.Is(i, "SATURATE"):
		flag = &o.saturate
	case a.Is(i, "ENX"):
		flag = &o.onlyNew
	case o.life != 0:
		return 0
	case a.Is(i, "PERSIST"):
		o.life = lifePersist
		return 1
	case o.expiry.parse(a, i):
		o.life = o.expiry.life()
		return 2
	default:
		return 0
	}
	switch {
	case flag != nil && !*flag:
		*flag = true
		return 1
	case number != nil && *number == 0 && i+1 < len(a):
		*number = i + 1
		return 2
	}
	return 0
}

// readIncrement is called as soon as the increment is found, since its errors come before those of later options.
func (o *incrExCall) readIncrement(a args) (err error) {
	ok := false
	if a.Is(o.by-1, "BYINT") {
		if o.whole, ok = parseInt(a[o.by]); !ok {
			err = errIncrementInt
		}
		return err
	}
	switch o.fraction, ok = keyspace.ParseFloat(a[o.by]); {
	case !ok:
		return errIncrementFloat
	case o.fraction.IsInf():
		return errByInfinity
	}
	return nil
}

func (o *incrExCall) intStep(a args) (keyspace.IntStep, error) {
	s := keyspace.IntStep{By: o.whole, Least: math.MinInt64, Most: math.MaxInt64, Saturate: o.saturate}
	for _, n := range []struct {
		name string
		at   int
		to   *int64
	}{{"LBOUND", o.least, &s.Least}, {"UBOUND", o.most, &s.Most}} {
		if n.at == 0 {
			continue
		}
		var ok bool
		if *n.to, ok = parseInt(a[n.at]); !ok {
			return s, Error("ERR " + n.name + " is not an integer or out of range")
		}
	}
	if s.Least > s.Most {
		return s, errBoundsOrder
	}
	return s, nil
}

func (o *incrExCall) floatStep(c *WriteCall) (keyspace.FloatStep, error) {
	s := keyspace.FloatStep{By: o.fraction, Saturate: o.saturate}
	for _, n := range []struct {
		name string
		at   int
		to   **big.Float
	}{{"LBOUND", o.least, &s.Least}, {"UBOUND", o.most, &s.Most}} {
		if n.at == 0 {
			continue
		}
		var ok bool
		if *n.to, ok = keyspace.ParseFloat(c.At(n.at)); !ok {
			return s, Error("ERR " + n.name + " is not a valid float")
		}
	}
	if !s.Ordered() {
		return s, errBoundsOrder
	}
	return s, nil
}

// lifeOf returns what happens to the key's time to live.
func (o *incrExCall) lifeOf(c *WriteCall) (l keyspace.Life, err error) {
	if o.onlyNew && o.life == 0 {
		return l, errNoExpiration
	}
	l.IfNone, l.Persist = o.onlyNew, o.life == lifePersist
	l.Deadline, err = o.expiry.deadline(c)
	return l, err
}

func incrEx(c *WriteCall) (resp.Value, error) {
	c.Tx.Numbers(c.From(2)...)
	o, err := c.incrEx()
	if err != nil {
		return resp.None, err
	}
	if o.fraction != nil {
		return incrExFloat(c, o)
	}
	step, err := o.intStep(c.args)
	if err != nil {
		return resp.None, err
	}
	life, err := o.lifeOf(c)
	if err != nil {
		return resp.None, err
	}
	n, added, err := c.Tx.IncrementWithin(c.At(1), step, life)
	return resp.Array(resp.Int(n), resp.Int(added)), err
}

func incrExFloat(c *WriteCall, o incrExCall) (resp.Value, error) {
	step, err := o.floatStep(c)
	if err != nil {
		return resp.None, err
	}
	life, err := o.lifeOf(c)
	if err != nil {
		return resp.None, err
	}
	sum, added, err := c.Tx.IncrementFloatWithin(c.At(1), step, life)
	return resp.Array(resp.DoubleText(sum), resp.DoubleText(added)), err
}

// incrExNothing answers INCREX if the integer would leave its bounds. Rate limiters repeat such calls while their limit is reached.
func incrExNothing(c *ReadCall) (resp.Value, bool) {
	o, err := c.incrEx()
	if err != nil || o.fraction != nil || o.onlyNew && o.life == 0 || o.expiry.unit != 0 && !isSmall(c.At(o.expiry.at)) {
		return resp.None, false
	}
	step, err := o.intStep(c.args)
	if err != nil {
		return resp.None, false
	}
	n, ok := c.View.Integer(c.At(1))
	if !ok {
		return resp.None, false
	}
	_, _, changes, err := step.From(n)
	return resp.Array(resp.Int(n), resp.Int(0)), !changes && err == nil
}
