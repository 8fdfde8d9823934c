package metasync

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"
)

const (
	mostBody    = 1 << 20
	takenWithin = 10 * time.Second
)

// EventEndpoint takes notifications that are posted with a token.
type EventEndpoint struct {
	Token string // empty: nothing is taken
	Take  func(context.Context, []EventKey) error
}

// ServeHTTP implements [http.Handler].
func (e EventEndpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case e.Token == "":
		http.Error(w, "This master takes no bucket events: set goosefs.master.events.token.", http.StatusNotFound)
		return
	case !e.authorized(r):
		http.Error(w, "Send goosefs.master.events.token as a bearer token, or as the password of basic authentication.", http.StatusUnauthorized)
		return
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(takenWithin)) // not every writer has deadlines
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, mostBody))
	var keys []EventKey
	if err == nil && len(body) > 0 { // senders probe with an empty one
		keys, err = ParseEvents(body)
	}
	if err != nil {
		status := http.StatusBadRequest
		if errors.As(err, new(*http.MaxBytesError)) {
			status = http.StatusRequestEntityTooLarge
		}
		http.Error(w, err.Error(), status)
		return
	}
	if len(keys) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), takenWithin)
	defer cancel()
	if err := e.Take(ctx, keys); err != nil {
		w.Header().Set("Retry-After", "1")
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}

func (e EventEndpoint) authorized(r *http.Request) bool {
	_, given, basic := r.BasicAuth()
	if !basic {
		given = strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	}
	got, want := sha256.Sum256([]byte(given)), sha256.Sum256([]byte(e.Token))
	return subtle.ConstantTimeCompare(got[:], want[:]) == 1
}
