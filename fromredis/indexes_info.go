package fromredis

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redoubt-db/redoubt/internal/client"
)

// definitionOf converts a reply to FT.INFO in RESP2 to the arguments of FT.CREATE that follow the
// name. It passes on options that are not supported here, so that FT.CREATE refuses them by name.
func definitionOf(info client.Reply) (args []string, err error) {
	parts := map[string]client.Reply{}
	for i := 1; i < len(info.List); i += 2 {
		parts[info.List[i-1].Text] = info.List[i]
	}
	if len(parts["index_definition"].List) == 0 || len(parts["attributes"].List) == 0 {
		return nil, errors.New("FT.INFO has no index_definition or no attributes")
	}
	if args, err = indexOptions(parts["index_definition"].List); err != nil {
		return nil, err
	}
	if stopwords, ok := parts["stopwords_list"]; ok {
		args = appendCounted(args, "STOPWORDS", textsOf(stopwords))
	}
	args = append(append(args, textsOf(parts["index_options"])...), "SCHEMA")
	for _, attribute := range parts["attributes"].List {
		if args, err = appendField(args, textsOf(attribute)); err != nil {
			return nil, err
		}
	}
	return args, nil
}

func appendCounted(args []string, option string, list []string) []string {
	return append(append(args, option, strconv.Itoa(len(list))), list...)
}

// indexOptions converts the pairs of index_definition.
func indexOptions(pairs []client.Reply) (args []string, err error) {
	score := "0" // Redis leaves out a score of 0
	for i := 1; i < len(pairs); i += 2 {
		switch name, value := pairs[i-1].Text, pairs[i].Text; name {
		case "key_type":
			args = append(args, "ON", value)
		case "prefixes":
			args = appendCounted(args, "PREFIX", textsOf(pairs[i]))
		case "default_score":
			score = value
		case "default_language":
			args = append(args, "LANGUAGE", value)
		case "filter", "language_field", "score_field", "payload_field":
			args = append(args, strings.ToUpper(name), value)
		case "indexes_all":
			if value != "false" {
				args = append(args, "INDEXALL", "ENABLE")
			}
		default:
			return nil, unknownProperty(name)
		}
	}
	return append(args, "SCORE", score), nil
}

// fieldFlags are the words of an attribute that have no value.
var fieldFlags = []string{"CASESENSITIVE", "SORTABLE", "UNF", "NOSTEM", "NOINDEX", "WITHSUFFIXTRIE", "INDEXEMPTY", "INDEXMISSING"}

// vectorOptions maps the properties of a vector field to options of FT.CREATE. Its other properties
// only tune an approximate algorithm.
var vectorOptions = map[string]string{
	"data_type": "TYPE", "dim": "DIM", "distance_metric": "DISTANCE_METRIC", "M": "M", "ef_construction": "EF_CONSTRUCTION",
}

// appendField converts an attribute, such as: identifier $.a attribute a type TAG SEPARATOR ,
// SORTABLE.
func appendField(args, words []string) ([]string, error) {
	if len(words) < 6 || words[0] != "identifier" || words[2] != "attribute" || words[4] != "type" {
		return nil, errors.New("FT.INFO has an attribute in an unknown form")
	}
	args = append(args, words[1], "AS", words[3], words[5])
	var algorithm string
	var vector, options []string
	isVector := words[5] == "VECTOR"
	for rest := words[6:]; len(rest) > 0; rest = rest[1:] {
		name := rest[0]
		if slices.Contains(fieldFlags, name) {
			options = append(options, name)
			continue
		}
		if rest = rest[1:]; len(rest) == 0 {
			return nil, unknownProperty(name)
		}
		switch value := rest[0]; {
		case name == "SEPARATOR" && value == "", name == "coord_system":
		case name == "SEPARATOR", name == "WEIGHT":
			options = append(options, name, value)
		case !isVector:
			return nil, unknownProperty(name)
		case name == "algorithm":
			algorithm = value
		case vectorOptions[name] != "":
			vector = append(vector, vectorOptions[name], value)
		}
	}
	if isVector && algorithm == "" {
		return nil, fmt.Errorf("FT.INFO does not describe the vector field %.100q", words[3])
	} else if isVector {
		args = appendCounted(args, algorithm, vector)
	}
	return append(args, options...), nil
}

// unknownProperty refuses a part of FT.INFO that may change the results.
func unknownProperty(name string) error {
	return fmt.Errorf("FT.INFO has the unknown property %.100q", name)
}
