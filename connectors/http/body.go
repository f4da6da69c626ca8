package http

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/formats/compression"
)

const (
	headBytes    = 4 << 10          // part of a body that is read before memory is reserved
	bodyTimeout  = time.Minute      // for the rest of a body, once it has memory
	stallTimeout = 10 * time.Second // for each read of a body
	drainTimeout = 2 * time.Second  // for discarding the body of a refused request
	maxWindow    = 8 << 20          // of zstd, as in RFC 9659
)

var contentEncodings = map[string]compression.Codec{
	"gzip":    compression.Gzip,
	"x-gzip":  compression.Gzip,
	"zstd":    compression.Zstd,
	"deflate": compression.Zlib,
}

// readBody returns the decompressed body of a request, and leaves its size reserved.
func (h *handler) readBody(w http.ResponseWriter, r *http.Request, memory *reservation) ([]byte, error) {
	encoding := strings.ToLower(r.Header.Get("Content-Encoding"))
	codec, compressed := contentEncodings[encoding]
	if !compressed && encoding != "" && encoding != "identity" {
		return nil, refusal(http.StatusUnsupportedMediaType,
			"Content-Encoding %.40q is not supported: use gzip, zstd or deflate", encoding)
	}
	limit := min(h.maxBody, h.budget.limit)
	if r.ContentLength > limit {
		return nil, h.tooLarge()
	}

	// Reading the head first reveals the size of a small chunked body, and keeps a client that sends
	// nothing from holding memory.
	in := &upload{r.Body, http.NewResponseController(w), wall.Now().Add(bodyTimeout)}
	head, err := io.ReadAll(io.LimitReader(in, headBytes))
	if err != nil {
		return nil, unreadable(err)
	}
	size := r.ContentLength
	if len(head) < headBytes {
		size = int64(len(head))
	}
	known := !compressed && size >= 0 && size <= limit
	if !known {
		size = limit
	}

	// We reserve the worst case at once. Half-read bodies that wait for more memory would deadlock.
	if err := memory.acquire(r.Context(), size); err != nil {
		return nil, err
	}
	in.deadline = wall.Now().Add(bodyTimeout)
	content := io.MultiReader(bytes.NewReader(head), in)
	if compressed {
		if content, err = codec.NewReader(content, maxWindow); err != nil {
			return nil, unreadable(err)
		}
	}
	var body []byte
	if known {
		body = make([]byte, size)
		_, err = io.ReadFull(content, body)
	} else {
		body, err = io.ReadAll(io.LimitReader(content, limit+1))
	}
	if err != nil {
		return nil, unreadable(err)
	}
	if int64(len(body)) > limit {
		return nil, h.tooLarge()
	}
	memory.resize(int64(len(body)))
	return body, nil
}

func (h *handler) tooLarge() error {
	setting := "max_body"
	if h.budget.limit < h.maxBody {
		setting = "--memory"
	}
	return refusal(http.StatusRequestEntityTooLarge, "the body has more than %d bytes: send smaller requests, or raise %s",
		min(h.maxBody, h.budget.limit), setting)
}

func unreadable(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return refusal(http.StatusRequestTimeout, "the body arrived too slowly: send the request again")
	}
	return refusal(http.StatusBadRequest, "read the body: %v", err)
}

// upload reads a body with timeouts, so that a stalled client releases its memory.
type upload struct {
	body     io.Reader
	control  *http.ResponseController
	deadline time.Time
}

func (u *upload) Read(p []byte) (int, error) {
	now := wall.Now()
	if err := u.control.SetReadDeadline(now.Add(min(stallTimeout, u.deadline.Sub(now)))); err != nil {
		return 0, err
	}
	n, err := u.body.Read(p)
	if errors.Is(err, io.EOF) { // a deadline that expires later would cancel the request's context
		_ = u.control.SetReadDeadline(time.Time{})
	}
	return n, err
}
