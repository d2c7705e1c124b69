package overload

import (
	"flag"
	"fmt"
	"html"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

var plotFile = flag.String("plot", "", "an SVG file in which TestPlot draws useful throughput against offered load")

var loadFactors = []float64{0.5, 1, 2, 3, 4}

// curve is one server's replies in time at each of loadFactors, as shares of its capacity.
type curve struct {
	name, color string
	capacity    float64 // the mean
	shares      []float64
}

func TestPlot(t *testing.T) {
	if *plotFile == "" {
		t.Skip("it is a measurement: make overload PLOT=FILE")
	}
	if *program == "" {
		*program = process.MustBuild(t)
	}
	separateCPUs(t)
	curves := []*curve{{name: "Redoubt, three members", color: "#1f5fbf"},
		{name: filepath.Base(*peer) + ", 4 % of a CPU", color: "#c2571a"}}
	t.Run("group", func(t *testing.T) { curves[0].measure(t, startGroup(t, scenario{}).app) })
	t.Run("peer", func(t *testing.T) {
		_, app := startPeer(t, scenario{})
		curves[1].measure(t, app)
	})
	must(t, os.WriteFile(*plotFile, []byte(draw(curves)), 0o644))
}

// measure finds the capacity again before each load, since the speed of a shared machine changes.
func (c *curve) measure(t *testing.T, app *application) {
	measure, length := lengths()
	app.capacity(measure)
	for _, factor := range loadFactors {
		capacity := app.capacity(measure)
		p := &phase{rate: factor * capacity, length: length}
		app.offer(p, &phase{rate: normalShare * capacity, length: clientTimeout + recoveryMax})
		c.capacity += capacity / float64(len(loadFactors))
		c.shares = append(c.shares, p.usefulRate()/capacity)
		t.Logf("%s: capacity %.0f; %.0f of %.0f requests per second in time", c.name, capacity, p.usefulRate(), p.rate)
	}
}

func draw(curves []*curve) string {
	var b strings.Builder
	x, y := func(factor float64) float64 { return 70 + 140*factor }, func(share float64) float64 { return 300 - 220*share }
	text := func(x, y float64, attributes, words string) {
		fmt.Fprintf(&b, "<text x=\"%.0f\" y=\"%.0f\" %s>%s</text>\n", x, y, attributes, html.EscapeString(words))
	}
	b.WriteString(`<svg xmlns="http://www.w3.org/2000/svg" width="660" height="350" font-family="sans-serif" font-size="13">` + "\n" +
		`<rect width="660" height="350" fill="white"/>` + "\n")
	for share := 0.0; share <= 1; share += 0.25 {
		fmt.Fprintf(&b, "<path d=\"M%.0f %.0fH%.0f\" stroke=\"#ddd\"/>\n", x(0), y(share), x(4))
		text(x(0)-8, y(share)+4, `text-anchor="end"`, fmt.Sprintf("%.0f %%", 100*share))
		text(x(4*share), y(0)+18, `text-anchor="middle"`, fmt.Sprint(4*share))
	}
	text(x(2), y(0)+40, `text-anchor="middle"`, "Offered load without retries, as a multiple of the server's capacity")
	text(10, 22, `font-weight="bold"`, "Replies within the clients' timeout, as a share of the server's capacity")
	for i, c := range curves {
		path := fmt.Sprintf("M%.0f %.0f", x(0), y(0))
		for j, share := range c.shares {
			path += fmt.Sprintf("L%.0f %.0f", x(loadFactors[j]), y(share))
			fmt.Fprintf(&b, "<circle cx=\"%.0f\" cy=\"%.0f\" r=\"3\" fill=\"%s\"/>\n", x(loadFactors[j]), y(share), c.color)
		}
		fmt.Fprintf(&b, "<path d=\"%s\" fill=\"none\" stroke=\"%s\" stroke-width=\"2\"/>\n", path, c.color)
		text(10, 42+18*float64(i), `fill="`+c.color+`"`, fmt.Sprintf("%s: 100 %% is about %.0f per second", c.name, c.capacity))
	}
	return b.String() + "</svg>\n"
}
