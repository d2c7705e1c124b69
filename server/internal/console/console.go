// Package console is the web page that a node serves for people. It says whether the group works, what happened to a key, and what is slow. It only reads.
package console

import (
	"cmp"
	"context"
	"embed"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
)

// Path is where the page is, on the port that serves it.
const Path = "/console/"

// Limits of the console.
const (
	askedMax    = 1 << 20          // bytes of a question: the name of a key may be long
	answerMax   = 1 << 20          // bytes of an answer
	atOnceMax   = 4                // questions that a node works on
	waitingMax  = 8                // others that wait; more are refused, since the port has few connections and probes need them
	questionMax = 10 * time.Second // for one question, waiting included
	commandMax  = 5 * time.Second  // for one command
)

// Node is the server, as the console sees it. Any goroutine may call its methods.
type Node interface {
	Name() string // for people
	// State returns "" if clients are served. Otherwise it returns Loading, Waiting, or the error that clients get without a quorum.
	State(ctx context.Context) string
	// Dial makes a connection to this node that needs no port. It may do everything.
	Dial() (*client.Conn, error)
	// Become leaves a connection of Dial with the rights of a user.
	Become(conn *client.Conn, user string) error
	// DialMember connects to the client port of another member, as members do.
	DialMember(ctx context.Context, address string) (*client.Conn, error)
	// When returns the second in which a revision was made, 0 if it is not known.
	When(revision uint64) int64
	// RevisionAt returns the last revision made up to a second, 0 if it is not known.
	RevisionAt(second int64) uint64
	Journal() []Line // newest first

	// Password returns a text that changes whenever the passwords that admit a user do; "" if the user needs none.
	Password(user string) string
	// Admits tells whether AUTH would take a password.
	Admits(user, password string) bool
	// May tells whether a user may run a command, named as in ACL rules, that reads these keys. It leaves nothing in ACL LOG.
	May(user, command string, keys ...string) bool
	// WrongPassword is told of each failed attempt and its address.
	WrongPassword(from string)
	// Trusts tells whether a client at that address is served without a password.
	Trusts(from string) bool
	// Hosts are the names and addresses by which this node is called, besides the loopback's.
	Hosts() []string
}

// States of a node that is starting.
const (
	Loading = "loading" // it reads its data
	Waiting = "waiting" // for the other members
)

// Console serves the page and answers its questions.
type Console struct {
	node     Node
	log      *slog.Logger
	files    http.Handler
	sessions sessions
	turns    chan struct{} // holds a value for each question at work
	waiting  atomic.Int64

	reading sync.Mutex // held while the group is asked, so that all browsers get one answer
	kept    map[time.Duration]*Group
}

//go:embed page
var page embed.FS

// New makes the handler for all that is below Path.
func New(node Node, log *slog.Logger) *Console {
	files, err := fs.Sub(page, "page")
	if err != nil {
		panic(err) // the folder is part of the program
	}
	return &Console{node: node, log: log, files: http.StripPrefix(Path, http.FileServerFS(files)), turns: make(chan struct{}, atOnceMax), kept: map[time.Duration]*Group{}}
}

// policy forbids all that the page does not need. Names and values are written by strangers, so no text may become markup or code.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"

func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cache-Control", "no-store")
	h.Set("Connection", "close") // an idle browser leaves the port's connections to probes
	if why := c.foreign(r); why != "" {
		http.Error(w, why, http.StatusForbidden)
		return
	}
	switch r.Method {
	case http.MethodGet, http.MethodHead:
		c.files.ServeHTTP(w, r)
	case http.MethodPost:
		c.answer(w, r)
	default:
		http.Error(w, "the console only reads", http.StatusMethodNotAllowed)
	}
}

// question answers what a user has asked in JSON.
type question func(c visit, ctx context.Context, asked []byte) (any, error)

// questions are what the page may ask, by the last part of the path.
func questions() map[string]question {
	return map[string]question{
		"group": answerer(visit.group),
		"slow":  answerer(visit.slow),
		"keys":  answerer(visit.keys),
		"key":   answerer(visit.key),
		"value": answerer(visit.value),
	}
}

// answerer reads a question from JSON for the function that answers it.
func answerer[Q any](f func(c visit, ctx context.Context, q Q) (any, error)) question {
	return func(c visit, ctx context.Context, asked []byte) (any, error) {
		var q Q
		if err := json.Unmarshal(asked, &q); err != nil {
			return nil, fault{http.StatusBadRequest, "the question is not what this version of the page asks: load it again"}
		}
		return f(c, ctx, q)
	}
}

// fault is an answer to a question that cannot be answered.
type fault struct {
	status int
	text   string
}

func (f fault) Error() string { return f.text }

// envelope is around each answer.
type envelope struct {
	Node  string `json:"node"`
	User  Text   `json:"user,omitempty"`
	At    int64  `json:"at"` // milliseconds since 1970
	Error string `json:"error,omitempty"`
	Data  any    `json:"data,omitempty"`
}

func (c *Console) answer(w http.ResponseWriter, r *http.Request) {
	asked, err := readAll(w, r)
	if err != nil {
		c.reply(w, http.StatusRequestEntityTooLarge, nil, "the question is too long")
		return
	}
	name := r.URL.Path[len(Path):]
	switch name {
	case "login":
		c.login(w, r, asked)
		return
	case "logout":
		c.logout(w, r)
		return
	}
	session, ok := c.session(r)
	switch {
	case c.protectedFrom(r):
		c.reply(w, http.StatusForbidden, nil, noPassword)
		return
	case !ok:
		c.reply(w, http.StatusUnauthorized, nil, "")
		return
	}
	v := visit{c, session.user}
	ctx, cancel := context.WithTimeout(r.Context(), questionMax)
	defer cancel()
	if !c.takeTurn(ctx, session) {
		c.reply(w, http.StatusServiceUnavailable, nil, "this node has other questions to answer")
		return
	}
	defer c.endTurn(session)
	if name == "download" {
		v.download(ctx, w, asked)
		return
	}
	f := questions()[name]
	if f == nil {
		c.reply(w, http.StatusNotFound, nil, "there is no such question")
		return
	}
	data, err := f(v, ctx, asked)
	if err != nil {
		status := http.StatusOK // the page shows it where the answer would be
		var is fault
		if errors.As(err, &is) {
			status = is.status
		}
		c.send(w, status, envelope{User: Text(v.user), Error: plain(err)})
		return
	}
	c.send(w, http.StatusOK, envelope{User: Text(v.user), Data: data})
}

func (c *Console) reply(w http.ResponseWriter, status int, data any, text string) {
	c.send(w, status, envelope{Error: text, Data: data})
}

func (c *Console) send(w http.ResponseWriter, status int, e envelope) {
	e.Node, e.At = c.node.Name(), time.Now().UnixMilli()
	b, err := json.Marshal(e)
	if err == nil && len(b) > answerMax {
		err = errors.New("the answer is too long to be shown")
	}
	if err != nil {
		e.Data, e.Error = nil, err.Error()
		b, _ = json.Marshal(e) // text alone can be written
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	if _, err := w.Write(b); err != nil {
		c.log.Debug("the console's reader is gone", "err", err)
	}
}

// takeTurn waits until the session has no other question at work, and the node fewer than atOnceMax.
func (c *Console) takeTurn(ctx context.Context, s *session) bool {
	defer c.waiting.Add(-1)
	if c.waiting.Add(1) > waitingMax {
		return false
	}
	select {
	case s.turn <- struct{}{}:
	case <-ctx.Done():
		return false
	}
	select {
	case c.turns <- struct{}{}:
		return true
	case <-ctx.Done():
		<-s.turn
		return false
	}
}

func (c *Console) endTurn(s *session) {
	<-c.turns
	<-s.turn
}

// plain returns the text of an error without this node's address in front of it.
func plain(err error) string {
	var refused client.Refusal
	if errors.As(err, &refused) {
		return string(refused)
	}
	return cmp.Or(err.Error(), "unknown error")
}
