package search

import (
	"math"
	"strconv"
	"strings"
	"time"
)

// This file has the functions of expressions for dates. A date is a number of seconds since 1970,
// in UTC. A number outside of the years 0 to 9999 gives null.

const (
	timestampMin = -62_167_219_200
	timestampMax = 253_402_300_799

	dateFormatDefault = "%FT%TZ"
)

// dateFunction returns the function with that name and number of arguments, or nil.
func dateFunction(name string, arity int) func(args []Value) Value {
	switch part := datePart(name); {
	case part != nil && arity == 1:
		return ofDate(func(t time.Time, _ []Value) Value { return numberValue(float64(part(t))) })
	case name == "timefmt" && arity <= 2:
		return ofDate(func(t time.Time, args []Value) Value { return textValue(formatDate(t, dateFormat(args))) })
	case name == "parsetime" && arity <= 2:
		return func(args []Value) Value { return parseDate(args[0].String(), dateFormat(args)) }
	}
	return nil
}

// ofDate returns a function whose first argument is a date.
func ofDate(f func(t time.Time, args []Value) Value) func(args []Value) Value {
	return func(args []Value) Value {
		seconds := math.Floor(mustNumber(args[0]))
		if !(timestampMin <= seconds && seconds <= timestampMax) {
			return Value{}
		}
		return f(time.Unix(int64(seconds), 0).UTC(), args)
	}
}

// datePart returns a function that rounds a date down, or that takes one of its parts. As in C, the
// week begins with Sunday, and only the days of a month count from 1.
func datePart(name string) func(time.Time) int64 {
	switch name {
	case "minute":
		return func(t time.Time) int64 { return t.Truncate(time.Minute).Unix() }
	case "hour":
		return func(t time.Time) int64 { return t.Truncate(time.Hour).Unix() }
	case "day":
		return func(t time.Time) int64 { return t.Truncate(24 * time.Hour).Unix() }
	case "month":
		return func(t time.Time) int64 { return time.Date(t.Year(), t.Month(), 1, 0, 0, 0, 0, time.UTC).Unix() }
	case "year":
		return func(t time.Time) int64 { return int64(t.Year()) }
	case "monthofyear":
		return func(t time.Time) int64 { return int64(t.Month()) - 1 }
	case "dayofyear":
		return func(t time.Time) int64 { return int64(t.YearDay()) - 1 }
	case "dayofmonth":
		return func(t time.Time) int64 { return int64(t.Day()) }
	case "dayofweek":
		return func(t time.Time) int64 { return int64(t.Weekday()) }
	}
	return nil
}

// dateFormat returns the format in the second argument, which is one of strftime.
func dateFormat(args []Value) string {
	const formatMax = 256 // bytes
	switch {
	case len(args) < 2:
		return dateFormatDefault
	case len(args[1].String()) > formatMax:
		panic(errorf("The format of a date is longer than %d bytes", formatMax))
	}
	return args[1].String()
}

// eachDatePart splits a format. It calls literal with its text, and field with the layout of
// package time for each conversion, such as "2006" for %Y.
func eachDatePart(format string, literal, field func(string)) {
	const conversions = "YymdejHIMSpbBaAzZFTDR"
	layouts := [len(conversions)]string{
		"2006", "06", "01", "02", "_2", "002", "15", "03", "04", "05", "PM", "Jan", "January", "Mon", "Monday", "-0700", "MST",
		time.DateOnly, time.TimeOnly, "01/02/06", "15:04",
	}
	for {
		text, rest, found := strings.Cut(format, "%")
		if literal(text); !found {
			return
		}
		conversion := rest[:min(len(rest), 1)]
		switch at := strings.Index(conversions, conversion); {
		case conversion == "%":
			literal("%")
		case conversion == "" || at < 0:
			panic(unsupported("The conversion " + strconv.Quote("%"+conversion) + " of a date"))
		default:
			field(layouts[at])
		}
		format = rest[1:]
	}
}

func formatDate(t time.Time, format string) string {
	var b []byte
	eachDatePart(format, func(text string) { b = append(b, text...) }, func(layout string) { b = t.AppendFormat(b, layout) })
	return string(b)
}

// parseDate returns null if the text does not have the format.
func parseDate(text, format string) Value {
	var layout string
	eachDatePart(format, func(text string) {
		if time.Unix(1e9, 0).UTC().Format(text) != text { // a layout has no way to quote such text
			panic(unsupported("The text " + strconv.Quote(text) + " in the format of parsetime"))
		}
		layout += text
	}, func(field string) { layout += field })
	t, err := time.ParseInLocation(layout, text, time.UTC)
	if err != nil {
		return Value{}
	}
	return numberValue(float64(t.Unix()))
}
