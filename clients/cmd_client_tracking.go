package clients

import (
	"strconv"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/internal/interest"
	"github.com/redoubt-db/redoubt/clients/internal/peers"
	"github.com/redoubt-db/redoubt/clients/internal/registry"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// Errors of CLIENT TRACKING and CLIENT CACHING.
var (
	errTwoRedirects  = resp.Error("ERR A client can only redirect to a single other client")
	errNoRedirect    = resp.Error("ERR The client ID you want redirect to does not exist")
	errPrefixes      = resp.Error("ERR PREFIX option requires BCAST mode to be enabled")
	errBroadcastMode = resp.Error("ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then " +
		"re-enabling it with a different mode.")
	errBroadcastOpts = resp.Error("ERR OPTIN and OPTOUT are not compatible with BCAST")
	errBothOpts      = resp.Error("ERR You can't specify both OPTIN mode and OPTOUT mode")
	errOptMode       = resp.Error("ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then " +
		"re-enabling it with a different mode.")
	errNotOpting = resp.Error("ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT " +
		"mode enabled")
	errNotOptIn  = resp.Error("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.")
	errNotOptOut = resp.Error("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.")
)

// trackingOptions holds the options of CLIENT TRACKING.
type trackingOptions struct {
	redirectClientID  uint64
	broadcast, noLoop bool
	optIn, optOut     bool
	keyPrefixes       []string
}

// trackingOptions parses the options. remote is the client in REDIRECT if another member has it.
func (s *Session) trackingOptions(args [][]byte, remote *peers.Receiver) (o trackingOptions, errReply resp.Value) {
	for i := 0; i < len(args); i++ {
		switch remaining := len(args) - i - 1; {
		case argv.Is(args[i], "REDIRECT") && remaining >= 1:
			i++
			if o.redirectClientID != 0 {
				return o, errTwoRedirects
			}
			id, ok := keyspace.ParseInt(args[i])
			if !ok {
				return o, argv.ErrNotInteger
			}
			o.redirectClientID = uint64(id)
			if remote == nil && s.svc.clients.Find(o.redirectClientID) == nil {
				return o, errNoRedirect
			}
		case argv.Is(args[i], "BCAST"):
			o.broadcast = true
		case argv.Is(args[i], "OPTIN"):
			o.optIn = true
		case argv.Is(args[i], "OPTOUT"):
			o.optOut = true
		case argv.Is(args[i], "NOLOOP"):
			o.noLoop = true
		case argv.Is(args[i], "PREFIX") && remaining >= 1:
			i++
			o.keyPrefixes = append(o.keyPrefixes, string(args[i]))
		default:
			return o, argv.ErrSyntax
		}
	}
	return o, resp.None
}

// validate returns an error reply if the options contradict each other, or the options of the
// client's tracking so far, and None otherwise. c is nil if the client does not use tracking yet.
func (o *trackingOptions) validate(c *clientCache) resp.Value {
	switch {
	case !o.broadcast && len(o.keyPrefixes) > 0:
		return errPrefixes
	case c != nil && c.Broadcast() != o.broadcast:
		return errBroadcastMode
	case o.broadcast && (o.optIn || o.optOut):
		return errBroadcastOpts
	case o.optIn && o.optOut:
		return errBothOpts
	case c != nil && (o.optIn && c.optInOutMode == optOut || o.optOut && c.optInOutMode == optIn):
		return errOptMode
	}
	return o.validatePrefixes(c)
}

// prefixesMax bounds the prefixes of one client. Writes wait while they are added or removed, which
// takes about a microsecond for each.
const prefixesMax = 100_000

func (o *trackingOptions) validatePrefixes(c *clientCache) resp.Value {
	before := 0
	if c != nil {
		before, _ = c.Size()
	}
	if before+len(o.keyPrefixes) > prefixesMax {
		return resp.Error("ERR a client may track " + strconv.Itoa(prefixesMax) +
			" prefixes at most: use shorter ones, or tracking without BCAST")
	}
	overlaps := interest.Overlapping(o.keyPrefixes)
	for i, prefix := range o.keyPrefixes {
		if c != nil {
			if other, found := c.Overlap(prefix); found {
				return overlapping(prefix, "an existing", other)
			}
		}
		if overlaps[prefix] {
			other, _ := interest.Overlap(prefix, o.keyPrefixes[i+1:])
			return overlapping(prefix, "another provided", other)
		}
	}
	return resp.None
}

func overlapping(prefix, kind, other string) resp.Value {
	return resp.Error("ERR Prefix '" + prefix + "' overlaps with " + kind + " prefix '" + other +
		"'. Prefixes for a single client must not overlap.")
}

func clientTracking(s *Session, args [][]byte) resp.Value {
	return awaitBroadcast(s, setTracking(s, args, nil))
}

func setTracking(s *Session, args [][]byte, remote *peers.Receiver) resp.Value {
	o, errReply := s.trackingOptions(args[3:], remote)
	if !errReply.IsNone() {
		return errReply
	}
	on, ok := onOff(args[2])
	if !ok {
		return argv.ErrSyntax
	}
	if !on {
		s.stopTracking()
		return resp.OK()
	}
	if errReply := o.validate(s.clientCache); !errReply.IsNone() {
		return errReply
	}
	if o.broadcast && len(o.keyPrefixes) == 0 {
		o.keyPrefixes = []string{""}
	}
	s.track(&o)
	s.clientCache.remoteReceiver = remote
	onTrackingChanged(s)
	return resp.OK()
}

// track turns on tracking for the session's client, or changes its options.
func (s *Session) track(o *trackingOptions) {
	if s.clientCache == nil {
		s.clientCache = &clientCache{ClientCache: s.svc.pubSub.clientCaches.Join(s)}
	}
	c := s.clientCache
	s.svc.pubSub.clientCaches.Set(c.ClientCache, o.broadcast, o.noLoop, o.keyPrefixes)
	c.redirectClientID = o.redirectClientID
	if receiver := s.svc.clients.Find(o.redirectClientID); receiver != nil {
		receiver.setFlag(registry.Receiver, true)
	}
	c.redirectClientGone = false
	c.optInOutMode = optNone
	if o.optIn {
		c.optInOutMode = optIn
	}
	if o.optOut {
		c.optInOutMode = optOut
	}
	if c.optInOutMode == optNone {
		c.nextCachingChoice = cachingUnset
	}
	s.setFlag(registry.Tracking, true)
	s.setFlag(registry.Broadcast, o.broadcast)
	s.setFlag(registry.RedirectBroken, false)
	s.info.RedirectClientID.Store(int64(o.redirectClientID))
}

// clientCaching is CLIENT CACHING. It says whether to track the keys that the next command reads,
// if the client chose OPTIN or OPTOUT.
func clientCaching(s *Session, args [][]byte) resp.Value {
	c := s.clientCache
	yes, no := argv.Is(args[2], "YES"), argv.Is(args[2], "NO")
	switch {
	case c == nil:
		return errNotOpting
	case !yes && !no:
		return argv.ErrSyntax
	case yes && c.optInOutMode != optIn:
		return errNotOptIn
	case no && c.optInOutMode != optOut:
		return errNotOptOut
	}
	c.nextCachingChoice = cachingNo
	if yes {
		c.nextCachingChoice = cachingYes
	}
	return resp.OK()
}

func clientGetRedir(s *Session, _ [][]byte) resp.Value {
	if s.clientCache == nil {
		return resp.Int(-1)
	}
	return resp.Int(int64(s.clientCache.redirectClientID))
}

func clientTrackingInfo(s *Session, _ [][]byte) resp.Value {
	redirect := clientGetRedir(s, nil)
	var flags, prefixes []resp.Value
	flag := func(name string, set bool) {
		if set {
			flags = append(flags, resp.BulkString(name))
		}
	}
	c := s.clientCache
	flag("off", c == nil)
	flag("on", c != nil)
	if c != nil {
		flag("bcast", c.Broadcast())
		flag("optin", c.optInOutMode == optIn)
		flag("caching-yes", c.nextCachingChoice == cachingYes)
		flag("optout", c.optInOutMode == optOut)
		flag("caching-no", c.nextCachingChoice == cachingNo)
		flag("noloop", c.NoLoop())
		flag("broken_redirect", c.redirectClientGone)
		for _, prefix := range c.Prefixes() {
			prefixes = append(prefixes, resp.BulkString(prefix))
		}
	}
	return resp.Map(
		resp.BulkString("flags"), resp.Set(flags...),
		resp.BulkString("redirect"), redirect,
		resp.BulkString("prefixes"), resp.Array(prefixes...),
	)
}
