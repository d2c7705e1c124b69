package conf

import (
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
)

// Some directives of Redis and Valkey guard data or access, and have no effect here. A value that
// asks for more than this server does anyway is refused. TestIgnoredDirectivesGuardNothing has the
// reasons why all other directives without effect are harmless.

// missingSafeguard is such a directive.
type missingSafeguard struct {
	name     string
	asksMore func(v *View, value string) bool
	reason   string // with the way on
}

func missingSafeguards() []missingSafeguard {
	return []missingSafeguard{
		{"tls-ciphers", limitsCiphers, "The cipher suites of TLS 1.2 cannot be limited. Remove this line to allow Go's default " +
			"suites, or set tls-protocols TLSv1.3"},
		{"tls-ciphersuites", limitsCipherSuites, "The cipher suites of TLS 1.3 cannot be limited. Remove this line to allow AES-GCM " +
			"and ChaCha20-Poly1305"},
		{"appendfsync", needsSync, "With durability replicated, a write is acknowledged before it is synced. Remove one of the two lines"},
		{"unixsocketgroup", namesOtherGroup, "The socket cannot be given to another group. Remove this line, and run the server in that " +
			"group or put the socket into a setgid directory"},
		{"import-mode", func(_ *View, value string) bool { return lowerASCII(value) == "yes" },
			"Expiration and eviction cannot be suspended. Remove this line, and copy the data with REPLICAOF or redoubt import"},
		{"preload-file", func(_ *View, value string) bool { return value != "" },
			"The data cannot be loaded from another path. Remove this line, and put the file into dir under its usual name"},
		{"tls-groups", limitsGroups, "The groups of the key exchange cannot be limited. Remove this line to allow Go's default groups"},
		{"tls-expected-peer-name", needsPeerName, "The name in the certificate of a primary cannot be checked. Remove this line, and " +
			"trust only a CA that signs nothing but your servers"},
		{"bf-error-rate", lowersErrorRate, whyErrorRate},
		{"bf.bloom-fp-rate", lowersErrorRate, whyErrorRate},
	}
}

const whyErrorRate = "A Bloom filter that BF.ADD creates has the error rate 0.01. Remove this line, and create filters with BF.RESERVE"

// givenLine is the last line that has set a directive.
type givenLine struct {
	at    FileError
	value string // its first argument
}

// checkSafeguards returns the error for the first line that asks for a missing safeguard.
func (l *configLoader) checkSafeguards() error {
	for _, s := range append(missingSafeguards(), memoryConflicts()...) {
		if line, isGiven := l.lastLines[s.name]; isGiven && s.asksMore(l.view, line.value) {
			line.at.Reason = s.reason
			return &line.at
		}
	}
	return nil
}

// checkChangedSafeguards is checkSafeguards for CONFIG SET.
func (v *View) checkChangedSafeguards(changed []string) error {
	for _, s := range append(missingSafeguards(), memoryConflicts()...) {
		if slices.Contains(changed, s.name) && s.asksMore(v, v.String(s.name)) {
			return setError(s.name, s.reason)
		}
	}
	return nil
}

// offersTLS reports whether any connection may use a version, such as "tlsv1.2".
func offersTLS(v *View, version string) bool {
	versions := strings.Fields(lowerASCII(v.String("tls-protocols")))
	return (v.Int("tls-port") != 0 || v.Bool("tls-cluster") || v.Bool("tls-replication")) &&
		(len(versions) == 0 || slices.Contains(versions, version))
}

// limitsCiphers accepts the cipher strings of OpenSSL that allow all strong suites, and exclude
// only kinds that Go does not offer.
func limitsCiphers(v *View, value string) bool {
	absent := strings.Fields("aNULL eNULL NULL ADH AECDH EXP EXPORT LOW MEDIUM DES 3DES RC2 RC4 MD5 IDEA SEED CAMELLIA ARIA PSK SRP " +
		"DSS kRSA SSLv2")
	isLimit := func(word string) bool {
		if word[0] == '!' || word[0] == '-' {
			return !slices.Contains(absent, word[1:])
		}
		return word[0] == '@' && word != "@STRENGTH"
	}
	isBroad := func(word string) bool { return word == "DEFAULT" || word == "ALL" || word == "HIGH" }
	words := strings.FieldsFunc(value, func(r rune) bool { return r == ':' || r == ',' || r == ' ' })
	return len(words) > 0 && offersTLS(v, "tlsv1.2") && (slices.ContainsFunc(words, isLimit) || !slices.ContainsFunc(words, isBroad))
}

func limitsCipherSuites(v *View, value string) bool {
	isLeftOut := func(suite string) bool { return !slices.Contains(strings.Split(value, ":"), suite) }
	offered := []string{"TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"}
	return value != "" && offersTLS(v, "tlsv1.3") && slices.ContainsFunc(offered, isLeftOut)
}

func limitsGroups(v *View, value string) bool {
	return value != "" && (offersTLS(v, "tlsv1.2") || offersTLS(v, "tlsv1.3"))
}

func needsPeerName(v *View, value string) bool {
	return value != "" && (v.Bool("tls-replication") || v.Bool("tls-cluster"))
}

func lowersErrorRate(_ *View, value string) bool {
	rate, err := strconv.ParseFloat(value, 64)
	return err != nil || rate < 0.01
}

func needsSync(v *View, value string) bool {
	return lowerASCII(value) == "always" && v.Bool("appendonly") && v.String("durability") == "replicated"
}

func namesOtherGroup(v *View, value string) bool {
	if value == "" || v.String("unixsocket") == "" {
		return false
	}
	group, err := user.LookupGroup(value)
	return err != nil || group.Gid != strconv.Itoa(os.Getegid())
}
