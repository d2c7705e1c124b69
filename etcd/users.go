package etcd

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"strings"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/keyspace"
)

// etcd clients have the same users as Redis clients. A token consists of a user's name and a
// signature over that name and the user's password hashes. The signing key belongs to the group, so
// every node accepts the token, even after a restart, until the passwords change or the user is
// disabled.

// nodeName is recorded with the changes that the service makes on its own.
const nodeName = "etcd-port"

// caller is the user of a call.
type caller struct {
	account     *accounts.Account
	aclCommands *acl.Commands
	db          uint32
	clientName  string // recorded with the caller's changes
	authToken   string // empty if the client has not logged in

	certificateNames []string // nil unless the call has no token, and the certificate offers users
	isByCertificate  bool     // account is one of those

	verifiedUser atomic.Pointer[acl.User] // the version of the user for which checkLogin last succeeded
}

type callerCtxKey struct{}

func callerOf(ctx context.Context) *caller { return ctx.Value(callerCtxKey{}).(*caller) }

func (s *Service) identify(ctx context.Context, from *clientAddr) (*caller, error) {
	c := &caller{account: s.o.Users.DefaultAccount(), aclCommands: s.o.Users.Commands, db: s.db, clientName: from.host}
	tokens := metadata.ValueFromIncomingContext(ctx, rpctypes.TokenFieldNameGRPC)
	if len(tokens) == 0 {
		tokens = metadata.ValueFromIncomingContext(ctx, rpctypes.TokenFieldNameSwagger)
	}
	if len(tokens) == 0 || tokens[0] == "" {
		return s.identifyWithoutToken(ctx, from, c)
	}
	c.authToken = strings.TrimPrefix(tokens[0], "Bearer ")
	c.account = s.accountOf(c.authToken)
	if c.account == nil && s.awaitCurrent(ctx) == nil {
		c.account = s.accountOf(c.authToken) // the node that issued the token may have been ahead of this one
	}
	if c.account == nil {
		return nil, rpctypes.ErrGRPCInvalidAuthToken
	}
	c.useAccountName()
	return c, nil
}

func (c *caller) useAccountName() {
	if c.account.Name != acl.Default {
		c.clientName = keyspace.ClientName(c.account.Name)
	}
}

// identifyWithoutToken completes a caller that has the default account. As in etcd, a certificate
// counts only for calls without a token.
func (s *Service) identifyWithoutToken(ctx context.Context, from *clientAddr, c *caller) (*caller, error) {
	c.certificateNames = from.certificateNames
	if a := s.certificateAccount(ctx, from); a != nil {
		c.account, c.isByCertificate = a, true
		c.useAccountName()
	} else if !s.o.Users.NeedsNoPassword() {
		return nil, rpctypes.ErrGRPCUserEmpty
	}
	return c, nil
}

// certificateAccount returns the account that the client's certificate names, or nil. The user may
// be new, so a member with a leader catches up, once for each connection.
func (s *Service) certificateAccount(ctx context.Context, from *clientAddr) *accounts.Account {
	a := s.o.Users.FirstEnabled(from.certificateNames)
	if a != nil || from.certificateNames == nil || from.hasAwaitedUsers.Load() || !s.o.Replica.Leader().Known {
		return a
	}
	if s.awaitCurrent(ctx) == nil {
		from.hasAwaitedUsers.Store(true)
	}
	return s.o.Users.FirstEnabled(from.certificateNames)
}

// confirmLogin comes before a call that may write. A member that is cut off accepts revoked tokens,
// and the log would take their writes once the link is back. So the first such call of a token on a
// connection waits until the users are current.
func (s *Service) confirmLogin(ctx context.Context, from *clientAddr, c *caller) error {
	if _, isConfirmed := from.confirmedTokens.Load(c.authToken); isConfirmed {
		return nil
	}
	if _, isCurrent := s.o.Replica.IsCurrentFor(s.db, nil); !isCurrent && !s.o.Replica.IsCurrent() {
		ctx, cancel := context.WithTimeoutCause(ctx, s.o.Writer.Timeout(), rpctypes.ErrGRPCTimeout)
		defer cancel()
		if err := s.awaitCurrent(ctx); err != nil {
			return err
		}
	}
	err := s.checkLogin(c)
	if err == nil {
		from.confirmedTokens.Store(c.authToken, nil)
	}
	return err
}

// hasWrites reports whether a branch of a transaction has anything but ranges.
func hasWrites(txn *pb.TxnRequest) bool {
	writes := func(op *pb.RequestOp) bool {
		nested := op.GetRequestTxn()
		return op.GetRequestRange() == nil && (nested == nil || hasWrites(nested))
	}
	return slices.ContainsFunc(txn.Success, writes) || slices.ContainsFunc(txn.Failure, writes)
}

// awaitCurrentUsers is awaitCurrent for a call with a login, which may have been revoked meanwhile.
func (s *Service) awaitCurrentUsers(ctx context.Context) error {
	if err := s.awaitCurrent(ctx); err != nil {
		return err
	}
	return s.checkLogin(callerOf(ctx))
}

// checkLogin returns an error if identify would not accept the caller any more. Streams call it for
// each message, so it computes a signature only after the user has changed.
func (s *Service) checkLogin(c *caller) error {
	user := c.account.User()
	switch named := s.o.Users.FirstEnabled(c.certificateNames); {
	case named == c.account:
		return nil
	case named != nil || c.isByCertificate:
		return rpctypes.ErrGRPCPermissionDenied
	case user != nil && user == c.verifiedUser.Load():
		return nil
	case c.authToken == "" && (user == nil || !user.Open()):
		return rpctypes.ErrGRPCUserEmpty
	case c.authToken != "" && s.accountOf(c.authToken) != c.account:
		return rpctypes.ErrGRPCInvalidAuthToken
	}
	c.verifiedUser.Store(user)
	return nil
}

// accountOf returns the account of a valid token, or nil.
func (s *Service) accountOf(token string) *accounts.Account {
	encoded, _, _ := strings.Cut(token, ".")
	name, err := base64.RawURLEncoding.DecodeString(encoded)
	account, key := s.o.Users.FindForPassword(string(name)), s.o.Users.TokenKey()
	if err != nil || account == nil || key == "" {
		return nil
	}
	if u := account.User(); u == nil || !u.On || !hmac.Equal([]byte(token), []byte(tokenOf(u, key))) {
		return nil
	}
	return account
}

func tokenOf(u *acl.User, key string) string {
	secrets := strings.Join(u.Passwords, " ")
	if u.NoPass {
		secrets = "nopass"
	}
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte("token " + u.Name + " " + secrets))
	return base64.RawURLEncoding.EncodeToString([]byte(u.Name)) + "." + base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

// Authenticate returns a token. If the user does not exist and no login is required, the error
// tells the client to continue without a token.
func (a *grpcAPI) Authenticate(ctx context.Context, r *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	if err := a.awaitCurrent(ctx); err != nil {
		return nil, err
	}
	users := a.o.Users
	var user *acl.User
	if account := users.FindForPassword(r.Name); account != nil {
		user = account.User()
	}
	switch {
	case user == nil && users.NeedsNoPassword():
		return nil, rpctypes.ErrGRPCAuthNotEnabled
	case user == nil || !user.Admits([]byte(r.Password)):
		a.o.OnFailedLogin(remoteOf(ctx).String())
		return nil, rpctypes.ErrGRPCAuthFailed
	}
	// A node that has never had other members has no key yet.
	err := a.poll(ctx, func() bool {
		users.CreateKey()
		return users.MembersKey() != ""
	})
	if err != nil {
		return nil, err
	}
	return &pb.AuthenticateResponse{Header: a.currentHeader(), Token: tokenOf(user, users.TokenKey())}, nil
}

// AuthStatus reports whether clients must log in.
func (a *grpcAPI) AuthStatus(context.Context, *pb.AuthStatusRequest) (*pb.AuthStatusResponse, error) {
	reply := &pb.AuthStatusResponse{Header: a.currentHeader(), Enabled: !a.o.Users.NeedsNoPassword()}
	return reply, a.withReadLock(func(space *keyspace.Space) error {
		reply.AuthRevision = space.UsersSerial()
		return nil
	})
}

func (c *caller) mayRun(command string) error { return c.checkACL(command, nil, nil) }

func (c *caller) mayRead(s keyspace.KeySpan) error {
	if s.SingleKey {
		return c.mayUse("get", s, acl.ReadKey)
	}
	return c.mayUse("revision|range", s, acl.ReadKey)
}

// mayWrite checks the permission for a write. prev says that the write also returns the previous
// values.
func (c *caller) mayWrite(command string, s keyspace.KeySpan, prev bool) error {
	if prev {
		return c.mayUse(command, s, acl.ReadKey|acl.WriteKey)
	}
	return c.mayUse(command, s, acl.WriteKey)
}

func (c *caller) mayUse(command string, s keyspace.KeySpan, need acl.Access) error {
	if c.account.Rights() == nil {
		return nil
	}
	if !s.SingleKey {
		need |= acl.Span
	}
	// a rule about a first argument must not see the key
	return c.checkACL(command, [][]byte{nil, nil, s.From, s.To}, []acl.Use{{At: 2, For: need}})
}

func (c *caller) checkACL(command string, args [][]byte, uses []acl.Use) error {
	rights := c.account.Rights()
	if rights == nil {
		return nil
	}
	if id, ok := c.aclCommands.ID(command); !ok || rights.JudgeIn(c.db, id, args, uses).Missing != acl.Nothing {
		return rpctypes.ErrGRPCPermissionDenied
	}
	return nil
}
