package command

// Families returns all commands on keys, grouped by family.
func Families() [][]Spec {
	return [][]Spec{
		withPlainKeys(Strings()),
		withPlainKeys(ConditionalStrings()),
		withPlainKeys(Bitmaps()),
		withPlainKeys(HyperLogLogs()),
		withPlainKeys(Lists()),
		withPlainKeys(Hashes()),
		withPlainKeys(FieldTTLs()),
		withPlainKeys(Sets()),
		withPlainKeys(ZSets()),
		Streams(),
		Geos(),
		JSONs(),
		Blooms(),
		VectorSets(),
		withPlainKeys(Generics()),
		Sorts(),
		withPlainKeys(Dumps()),
		Scans(),
		withPlainKeys(Expires()),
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

// withPlainKeys sets UsesOnlyNamedKeys for the commands of a family whose keys are at fixed
// positions.
func withPlainKeys(family []Spec) []Spec {
	for i := range family {
		s := &family[i]
		s.UsesOnlyNamedKeys = s.Keys.First > 0 && s.Keys.FindPositions == nil && s.Keys.NumKeysArgIndex == 0 && s.KeyPatterns == nil &&
			!s.IsSession()
	}
	return family
}
