package main

import (
	"fmt"
	"io"
	"sync"
	"time"
)

const progressInterval = 2 * time.Second

// toolProgress is the latest progress report of a tool.
type toolProgress struct {
	mu   sync.Mutex
	text string
}

func (p *toolProgress) update(step string, done, total int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case total > 0:
		p.text = fmt.Sprintf("%s: %d %%", step, done*100/total)
	case done > 0:
		p.text = fmt.Sprintf("%s: %d MB", step, done>>20)
	default:
		p.text = step
	}
}

// report writes the progress every two seconds until the process exits. A tool that finishes sooner
// prints nothing.
func (p *toolProgress) report(out io.Writer) {
	began := time.Now()
	for range time.Tick(progressInterval) {
		p.mu.Lock()
		text := p.text
		p.mu.Unlock()
		if text != "" {
			fmt.Fprintf(out, "%s (%s)\n", text, time.Since(began).Round(time.Second))
		}
	}
}
