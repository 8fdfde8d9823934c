package s3store

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7/pkg/encrypt"
)

// encryptionFor chooses between the configured encryption and that of an earlier object, which may be empty.
func (s *Store) encryptionFor(earlier encryption) encrypt.ServerSide {
	if len(earlier) > 0 && s.ownKey() == nil && (earlier.Type() == encrypt.KMS || s.cfg.Encryption == nil) {
		return maps.Clone(earlier).inContextOf(s.cfg.Encryption)
	}
	return s.cfg.Encryption
}

// encryption is the headers that say how the store has encrypted an object, with a key that it keeps. A request says it in the same words.
type encryption http.Header

func encryptionOf(answer http.Header) encryption {
	e := encryption{}
	for name, values := range answer {
		if strings.Contains(name, "-Server-Side-Encryption") && !strings.Contains(name, "-Customer-") {
			e[name] = values
		}
	}
	return e
}

// inContextOf adds the context of the mount's encryption, if both are by KMS. A HEAD does not show an object's context, and a key's
// policy may demand one.
func (e encryption) inContextOf(mount encrypt.ServerSide) encryption {
	if mount == nil || e.Type() != encrypt.KMS {
		return e
	}
	header := http.Header{}
	mount.Marshal(header)
	if context := header.Get(encrypt.SseEncryptionContext); context != "" {
		http.Header(e).Set(encrypt.SseEncryptionContext, context)
	}
	return e
}

// Type implements [encrypt.ServerSide].
func (e encryption) Type() encrypt.Type {
	for name, values := range e {
		if strings.HasSuffix(name, "-Server-Side-Encryption") && !slices.Contains(values, "AES256") {
			return encrypt.KMS
		}
	}
	return encrypt.S3
}

// Marshal implements [encrypt.ServerSide].
func (e encryption) Marshal(h http.Header) { maps.Copy(h, e) }

// ownKey is the customer's own key of encryption, which goes with every read; nil if the store keeps the key.
func (s *Store) ownKey() encrypt.ServerSide {
	if s.cfg.Encryption != nil && s.cfg.Encryption.Type() == encrypt.SSEC {
		return s.cfg.Encryption
	}
	return nil
}
