package rdb

import "bytes"

// nameSearch is the type under which Redis' query engine saves the definitions of its indexes.
const nameSearch = "ft_index0"

// readModuleAux reads the part opModule, which has data of a module that belong to no key.
func readModuleAux(s *byteSource, visit *Visitor) error {
	id, err := s.length()
	for range 2 { // whether it was saved before or after the keys
		if err == nil {
			_, err = s.length()
		}
	}
	switch {
	case err != nil:
		return err
	case visit.Index == nil || id>>moduleVersionBits != moduleID(nameSearch, 0)>>moduleVersionBits:
		return skipModuleData(s)
	}
	return readIndexNames(s, visit.Index)
}

// readIndexNames finds the names in the definitions of search indexes. Their format changes with
// most versions, but the first string is always a name, and each definition starts like this:
//
//	name, flags above 1, number of fields, name of the first field
func readIndexNames(s *byteSource, visit func(name []byte) error) error {
	var last []byte      // the last string, unless it has been reported
	var numbers []uint64 // up to three numbers after it
	for first := true; ; {
		op, err := s.length()
		if err != nil || op == moduleEnd {
			return err
		}
		var n uint64
		var text []byte
		if n, text, err = readModulePart(s, op); err != nil {
			return err
		}
		if op != moduleString {
			numbers = append(numbers[:min(len(numbers), 2)], n)
			continue
		}
		switch text = bytes.TrimSuffix(text, []byte{0}); {
		case first:
			text, first, err = nil, false, visit(text)
		case last != nil && len(numbers) == 2 && numbers[0] > 1:
			err = visit(last)
		}
		if last, numbers = text, numbers[:0]; err != nil {
			return err
		}
	}
}
