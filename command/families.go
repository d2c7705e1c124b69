package command

// Families returns all commands on keys, grouped by family.
func Families() [][]Spec {
	return [][]Spec{
		Strings(),
		NewerStrings(),
		Bitmaps(),
		HyperLogLogs(),
		Lists(),
		Hashes(),
		FieldTTLs(),
		Sets(),
		ZSets(),
		Streams(),
		Geos(),
		JSONs(),
		Blooms(),
		VectorSets(),
		Generics(),
		Sorts(),
		Dumps(),
		Scans(),
		Expires(),
		Leases(),
		Revisions(),
		Searches(),
		txns(),
		Publishing(),
		Scripts(),
		Functions(),
		Internals(),
		evictions(),
		oomScripts(),
		userCommands(),
		fieldExpiryCommands(),
	}
}
