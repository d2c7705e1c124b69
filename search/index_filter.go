package search

import "slices"

// The FILTER of an index is an expression, as in FT.AGGREGATE. A key for which it is not true, or
// fails, is not a document of the index, and not a failure either.

// Limits of a filter. Each request parses it, and evaluates it for each document that it reads.
const (
	filterBytesMax      = 8 << 10
	filterPropertiesMax = 64
)

// indexFilter is a parsed FILTER.
type indexFilter struct {
	evaluate   expression
	properties []string // fields of the schema, other fields of a hash, or keyProperty
}

// uncounted is the Account for work that has a small limit of its own.
type uncounted struct{}

func (uncounted) Charge(int)  {}
func (uncounted) Reserve(int) {}

func (f *indexFilter) parse(text string) (err error) {
	if len(text) > filterBytesMax {
		return errorf("The filter is longer than %d bytes", filterBytesMax)
	}
	defer recoverError(&err)
	f.evaluate = parseExpression(text, &queryOptions{account: uncounted{}}, func(name string) {
		if !slices.Contains(f.properties, name) {
			f.properties = append(f.properties, name)
		}
		if len(f.properties) > filterPropertiesMax {
			panic(errorf("The filter names more than %d properties", filterPropertiesMax))
		}
	})
	return nil
}

// filterProjections returns where the properties of the filter come from.
func (in *Index) filterProjections() (list []projection) {
	if in.filter != nil {
		for _, name := range in.filter.properties {
			list = append(list, in.project(name))
		}
	}
	return list
}

// passesFilter reports whether the current key belongs to the index.
func (d *document) passesFilter() bool {
	if d.index.filter == nil {
		return true
	}
	passes, _ := d.evaluateFilter()
	return passes
}

func (d *document) evaluateFilter() (passes bool, err error) {
	defer recoverError(&err)
	l, values := loader{index: d.index, json: d.json, projections: d.filterProjections}, d.stored
	if !d.index.OnJSON {
		values = values[len(values)-len(l.projections):]
	}
	r := make(row, len(l.projections))
	for i, p := range l.projections {
		r[i].Name = p.name
		if p.name == keyProperty {
			r[i].Value = textValue(string(d.key))
		} else {
			r[i].Value = l.value(i, values)
		}
		d.spend(r[i].size() / bytesPerStep)
	}
	d.spend(len(d.index.Filter) * (1 + len(r)/bytesPerStep))
	return isTrue(d.index.filter.evaluate(r, d.source)), nil
}
