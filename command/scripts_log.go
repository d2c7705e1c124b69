package command

import "fmt"

// scriptLinesMax is how many lines of each level one run of a script may write into the log.
const scriptLinesMax = 100

// scriptLog collects the messages of redis.log. They are written after the script has finished,
// since a read-only script may have to run again.
type scriptLog struct {
	lines        []scriptLogLine
	countByLevel [scriptLevels]int
}

// scriptLevels is how many levels redis.log has: debug, verbose, notice and warning.
const scriptLevels = 4

type scriptLogLine struct {
	level int
	text  string
}

func (l *scriptLog) add(level int, text string) {
	l.countByLevel[level]++
	if l.countByLevel[level] <= scriptLinesMax {
		l.lines = append(l.lines, scriptLogLine{level, text})
	}
}

func (l *scriptLog) flush(log func(level int, text string)) {
	for _, line := range l.lines {
		log(line.level, line.text)
	}
	for level, n := range l.countByLevel {
		if n > scriptLinesMax {
			log(level, fmt.Sprintf("%d more lines of this script are left out", n-scriptLinesMax))
		}
	}
}
