package s3api

import (
	"strings"
	"sync/atomic"
)

// Secret is that of an access key. It keeps the signing key of the latest scope, which changes once a day and takes four HMACs to derive.
// It is safe for concurrent use.
type Secret struct {
	text   string
	latest atomic.Pointer[signingKey]
}

type signingKey struct {
	scope string
	key   []byte
}

// NewSecret returns the secret with a text.
func NewSecret(text string) *Secret { return &Secret{text: text} }

// signingKey returns the key for a scope. The caller must not change it.
func (s *Secret) signingKey(scope string) []byte {
	if latest := s.latest.Load(); latest != nil && latest.scope == scope {
		return latest.key
	}
	key := []byte("AWS4" + s.text)
	for part := range strings.SplitSeq(scope, "/") {
		key = mac(key, part)
	}
	s.latest.Store(&signingKey{scope, key})
	return key
}
