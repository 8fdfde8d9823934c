package master

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/pki"
	"goosefs/metastore"
	"goosefs/roles/master/core"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// A backup has the revocations of its time. Hosts keep the later ones as a [pki.Statement], and return it to a restored cluster.

func rootXattr(store *metastore.Store, name string) string {
	root, _, _ := store.Get(metastore.RootID) // a closed store has none
	return string(root.Xattr[name])
}

// statement is what this master knows to be revoked.
func (s *certificatesService) statement(c *pki.Credentials) pki.Statement {
	return pki.Statement{Revoked: c.Revoked, Keys: strings.Fields(rootXattr(s.store(), core.RevokedKeysXattr))}
}

// encodeKeys lists the last ids of two lists, each once.
func encodeKeys(older, newer []string) []byte {
	all := append(slices.DeleteFunc(slices.Clone(older), func(id string) bool { return slices.Contains(newer, id) }), newer...)
	return []byte(strings.Join(all[max(0, len(all)-core.RevokedKeysKept):], "\n"))
}

// noteRevokedKey lets the hosts know of an access key that has been removed. Without TLS they keep nothing.
func (s *certificatesService) noteRevokedKey(ctx context.Context, id string) {
	if s.network == nil {
		return
	}
	s.revoking.Lock()
	defer s.revoking.Unlock()
	known := strings.Fields(rootXattr(s.store(), core.RevokedKeysXattr))
	if err := s.record(ctx, core.RevokedKeysXattr, encodeKeys(known, []string{id})); err != nil {
		s.log.Warn("the access key is revoked, but the restore of an earlier backup would make it valid again", "key", id, "err", err)
	}
}

// takeBack revokes again what a host's statement has, and the journal lacks.
func (s *certificatesService) takeBack(ctx context.Context, signed []byte, from pki.Name) error {
	s.revoking.Lock()
	defer s.revoking.Unlock()
	c, err := s.leading(ctx)
	if err != nil {
		return err
	}
	told, err := c.ReadStatement(signed)
	if err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	known := s.statement(c)
	if known.Includes(told) {
		return nil
	}
	var removed []string
	for _, id := range told.Keys {
		if _, err := s.store().AccessKey(id); metastore.ErrnoOf(err) == syscall.ENOENT {
			continue
		}
		if err := s.removeKey(ctx, id); err != nil && metastore.ErrnoOf(err) != syscall.ENOENT {
			return err
		}
		removed = append(removed, id)
	}
	if err := s.record(ctx, core.RevokedXattr, c.Revoked.With(told.Revoked).Encode()); err != nil {
		return err
	}
	s.follow(nil)
	s.log.Info("a host has returned revocations that the journal lacked", "from", from.String(), "certificates", len(told.Revoked), "keys", removed)
	return s.record(ctx, core.RevokedKeysXattr, encodeKeys(told.Keys, known.Keys))
}

// noteRestored says which credentials a backup makes valid, and leaves a note for the doctor. tls is whether there are certificates.
func noteRestored(store *metastore.Store, tls bool, now time.Time, log *slog.Logger) error {
	var keys []string
	for _, k := range store.AccessKeys() {
		keys = append(keys, k.ID+" ("+k.User+")")
	}
	if !tls && len(keys) == 0 {
		return nil
	}
	log.Warn("certificates and access keys that were revoked after the backup are valid again, until a host that knows of it has called: "+
		"see goosefs fsadmin doctor security", "validKeys", strings.Join(keys, ", "))
	return store.NoteAtRoot(core.RestoredXattr, []byte(now.UTC().Format(time.RFC3339)))
}

// restoreHints tell for some days what a restore may have made valid again.
func restoreHints(store *metastore.Store, tls bool, now time.Time) (hints []string) {
	at, err := time.Parse(time.RFC3339, rootXattr(store, core.RestoredXattr))
	if err != nil || now.Sub(at) > core.RestoredHint {
		return nil
	}
	restored, unless := "The cluster was restored from a backup on "+at.Format(time.RFC3339), ""
	if tls {
		unless = ", unless a surviving host knew of it"
		hints = append(hints, restored+", so certificates that were revoked after the backup are valid again"+unless+
			". Compare the list of goosefs tls status with your records, and repeat goosefs tls revoke.")
	}
	if keys := slices.DeleteFunc(store.AccessKeys(), func(k metastore.AccessKey) bool { return k.Created > at.UnixMilli()+999 }); len(keys) > 0 {
		hints = append(hints, fmt.Sprintf("%s, so its access keys are valid (%d), also those that were revoked after the backup%s. "+
			"Compare goosefs accesskey list with your records, and repeat goosefs accesskey revoke.", restored, len(keys), unless))
	}
	return hints
}
