package server

import (
	_ "embed"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/talk"
)

// Each line has a section of INFO, and fields that a new node of 0.6.0 shows in it.
//
//go:embed testdata/info_fields.txt
var releasedInfoFields string

func TestInfoKeepsReleasedFields(t *testing.T) {
	t.Parallel()
	c := talk.Dial(t, startNode(t).addr)
	for line := range strings.Lines(releasedInfoFields) {
		section, fields, _ := strings.Cut(line, " ")
		info := c.MustDo(t, "INFO", section).Text
		for field := range strings.FieldsSeq(fields) {
			if !strings.Contains(info, "\r\n"+field+":") {
				t.Errorf("INFO %s lacks %s", section, field)
			}
		}
	}
}
