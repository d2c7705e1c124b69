package console

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// A download may take any time, as long as each chunk is read within requestTimeout and the browser
// takes it within chunkWriteTimeout.
const (
	downloadChunkSize = 1 << 20
	chunkWriteTimeout = 30 * time.Second
)

// stringChunkRequest asks for the bytes of a string from an offset on.
type stringChunkRequest struct {
	DB     int              `json:"db"`
	Key    BinarySafeString `json:"key"`
	At     string           `json:"at"` // a revision; "" is now
	Offset int64            `json:"offset"`
}

type stringChunk struct {
	Size  int64  `json:"size"` // of the whole string
	Bytes []byte `json:"bytes"`
	// ModRevs are the key's mod revisions before and after the chunk was read. They are zero for an
	// old version.
	ModRevs [2]uint64 `json:"modRevs"`
}

func (c userConsole) chunk(ctx context.Context, q stringChunkRequest) (any, error) {
	at, err := parseRevision(q.At)
	if err != nil {
		return nil, err
	}
	a, err := c.open(ctx, q.DB)
	if err != nil {
		return nil, err
	}
	defer a.close()
	key := string(q.Key)
	var part stringChunk
	if part.ModRevs[0], err = c.modRevision(ctx, key); err != nil {
		return nil, err
	}
	if part.Size, err = a.number(at, "STRLEN", key); err != nil {
		return nil, err
	}
	text, err := a.getRange(at, key, min(max(q.Offset, 0), part.Size), downloadChunkSize)
	if err != nil {
		return nil, err
	}
	part.Bytes = []byte(text)
	if part.ModRevs[1], err = c.modRevision(ctx, key); at > 0 {
		part.ModRevs = [2]uint64{}
	}
	return part, err
}

// download sends a string as a file. The browser submits a form, whose field q is a
// stringChunkRequest in JSON.
func (c userConsole) download(ctx context.Context, w http.ResponseWriter, body []byte) {
	var q stringChunkRequest
	form, err := url.ParseQuery(string(body))
	if err == nil {
		err = json.Unmarshal([]byte(form.Get("q")), &q)
	}
	if err != nil {
		http.Error(w, errBadRequest.text, http.StatusBadRequest)
		return
	}
	fetch := func(offset int64) (part stringChunk, err error) {
		q.Offset = offset
		request, _ := json.Marshal(q) // cannot fail
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		r, _ := c.route(ctx, "chunk", request)
		// Fails only if the connection has no deadlines.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(chunkWriteTimeout))
		err = r.decode(&part)
		return part, err
	}
	part, err := fetch(0)
	if err != nil {
		http.Error(w, errorText(err), http.StatusConflict)
		return
	}
	size, modRevs, h := part.Size, part.ModRevs, w.Header()
	if len(part.Bytes) < downloadChunkSize {
		size = int64(len(part.Bytes)) // one command has read all of it
	}
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Disposition", `attachment; filename="value.bin"`)
	h.Set("Content-Length", strconv.FormatInt(size, 10))
	_, err = w.Write(part.Bytes)
	for offset := int64(downloadChunkSize); offset < size && err == nil; offset += downloadChunkSize {
		if part, err = fetch(offset); err == nil && part.ModRevs != modRevs {
			err = errors.New("the value has changed") // the file would mix two versions
		}
		if err == nil {
			_, err = w.Write(part.Bytes)
		}
	}
	if err != nil {
		c.log.Debug("a download from the console ended early", "err", err)
		panic(http.ErrAbortHandler) // so that the browser notices that the file is incomplete
	}
}
