package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file summarizes measurements and prints them.

const mb = 1 << 20

func (b *bench) header(titles ...string) {
	b.row(titles...)
	fmt.Fprintln(b.out, strings.Repeat("|---", len(titles))+"|")
}

func (b *bench) row(cells ...string) { fmt.Fprintln(b.out, "|", strings.Join(cells, " | "), "|") }

// number formats a non-negative number with three significant digits, such as 1.07 or 30,400.
func number(x float64) string {
	text := fmt.Sprintf("%.3g", x)
	if x < 999 {
		return text
	}
	text = fmt.Sprintf("%.0f", must(strconv.ParseFloat(text, 64)))
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

func duration(d time.Duration) string {
	switch {
	case d < time.Millisecond:
		return number(d.Seconds()*1e6) + " µs"
	case d < time.Second:
		return number(d.Seconds()*1e3) + " ms"
	}
	return number(d.Seconds()) + " s"
}

func megabytes(bytes int64) string { return number(float64(bytes)/mb) + " MB" }

func percent(share float64) string { return fmt.Sprintf("%.1f %%", 100*share) }

func timed(f func()) time.Duration {
	began := time.Now()
	f()
	return time.Since(began)
}

// medianTime returns the median time of n calls.
func medianTime(n int, f func()) time.Duration {
	times := make([]time.Duration, n)
	for i := range times {
		times[i] = timed(f)
	}
	slices.Sort(times)
	return times[n/2]
}

func mean(list []float64) float64 {
	sum := 0.0
	for _, x := range list {
		sum += x
	}
	return sum / float64(len(list))
}

// ratio returns the geometric mean of a[i] / b[i], and its standard error. It drops the highest and
// the lowest tenth, because the disk disturbs some rounds. For the error, those count as the
// nearest remaining value: the spread of the remaining values alone would understate it.
func ratio(a, b []float64) (value, stdErr float64) {
	logs := make([]float64, len(a))
	for i := range a {
		logs[i] = math.Log(a[i] / b[i])
	}
	slices.Sort(logs)
	trimmed := logs[len(logs)/10 : len(logs)-len(logs)/10]
	center, n := mean(trimmed), len(trimmed)
	squares := 0.0
	for _, x := range logs {
		deviation := min(max(x, trimmed[0]), trimmed[n-1]) - center
		squares += deviation * deviation
	}
	value = math.Exp(center)
	return value, value * math.Sqrt(squares/float64(n*(n-1)))
}
