package main

import (
	"testing"
	"time"
)

func TestParseSecond(t *testing.T) {
	want := time.Date(2027, 1, 8, 17, 3, 11, 0, time.UTC)
	for _, text := range []string{
		"1799427791", "2027-01-08T17:03:11Z", "2027-01-08t17:03:11z", "2027-01-08T17:03:11Z (revision 42)", "2027-01-08 17:03:11 UTC",
		"2027-01-08 17:03:11.000 GMT", "2027-01-08T18:03:11+01:00", "2027-01-08T18:03:11+0100", "2027-01-08 18:03:11+01",
		"2027-01-08 18:03:11 +0100 CET", "2027-01-08 11:33:11 -05:30", "2027-01-08 18:03:11 UTC+01:00",
	} {
		if got, err := parseSecond(text); !got.Equal(want) || err != nil {
			t.Errorf("parseSecond(%q) = %s, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "17", "2027-01-08T17:03:11", "2027-01-08 17:03:11 CST", "2027-01-08T17:03Z", "2027-13-08T17:03:11Z"} {
		if got, err := parseSecond(text); err == nil {
			t.Errorf("parseSecond(%q) = %s", text, got)
		}
	}
}

func FuzzParseSecond(f *testing.F) {
	f.Add("2027-01-08 18:03:11 +0100 CET (revision 42)")
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := parseSecond(text); err == nil && (got.Unix() <= 0 || got.Nanosecond() != 0) {
			t.Errorf("parseSecond(%q) = %s", text, got)
		}
	})
}

func FuzzParseShard(f *testing.F) {
	for _, text := range []string{"0/1", "2/3", "3/3", "-1/3", "1/3x", "1"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if number, count, err := parseShard(text); err == nil && (number < 0 || number >= count) || err != nil && text == "2/3" {
			t.Errorf("parseShard(%q) = %d, %d, %v", text, number, count, err)
		}
	})
}
