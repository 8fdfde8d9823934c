package master

import (
	"context"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/internal/sealing"
	"goosefs/secrets"
	"goosefs/wire/auth"
	"goosefs/wire/clusterpb"
)

// accessKeysService keeps the keys of S3 clients. Their secrets are sealed like those of mounts.
type accessKeysService struct {
	clusterpb.UnimplementedAccessKeysServer
	m       *Master
	revoked func(ctx context.Context, id string) // is told of each key that is removed
}

// How long the secret of an access key may be.
const (
	leastSecret = 16
	mostSecret  = 128
)

// IssueAccessKey stores a key that the caller has made.
func (s *accessKeysService) IssueAccessKey(ctx context.Context, req *clusterpb.IssueAccessKeyRequest) (*clusterpb.ObjectsReply, error) {
	if _, err := s.m.leads(); err != nil {
		return nil, err
	}
	k := metastore.AccessKey{ID: req.GetKey().GetId(), User: req.GetKey().GetUser(), Secret: req.GetKey().GetSecret()}
	if err := auth.CheckUser(k.User); err != nil {
		return nil, refusal("issue", "", syscall.EINVAL, "%.64q cannot be a user: %v", k.User, err)
	}
	if len(k.Secret) < leastSecret || len(k.Secret) > mostSecret || secrets.HoldsSealed(k.Secret) {
		return nil, refusal("issue", "", syscall.EINVAL, "The secret of an access key has %d to %d bytes, and is not encrypted", leastSecret, mostSecret)
	}
	if s.m.keys.Configured() {
		own, err := s.m.keys.Held()
		if err != nil {
			return nil, refusal("issue", "", syscall.EIO, "cannot store the secret: master %s cannot read its key (%v); see goosefs fsadmin doctor masters", s.m.self.Address, err)
		}
		id, _ := sealing.ChooseKey(own, s.m.keyHolders())
		k, _ = s.m.keys.SealAccessKey(k, id)
	}
	_, err := s.m.propose(ctx, metastore.AddAccessKey{Header: withOperation(s.m.head(nil), req.GetOperation()), Key: k})
	return &clusterpb.ObjectsReply{}, err
}

// ListAccessKeys lists all keys, without their secrets.
func (s *accessKeysService) ListAccessKeys(ctx context.Context, _ *clusterpb.ListAccessKeysRequest) (*clusterpb.AccessKeyList, error) {
	if err := s.m.linearize(ctx); err != nil {
		return nil, err
	}
	list := &clusterpb.AccessKeyList{}
	for _, k := range s.m.store.AccessKeys() {
		list.Keys = append(list.Keys, &clusterpb.AccessKey{Id: k.ID, User: k.User, CreatedMs: k.Created})
	}
	return list, nil
}

// RevokeAccessKey removes a key.
func (s *accessKeysService) RevokeAccessKey(ctx context.Context, req *clusterpb.AccessKeyRequest) (*clusterpb.ObjectsReply, error) {
	c := metastore.RemoveAccessKey{Header: withOperation(s.m.head(nil), req.GetOperation()), ID: req.GetId()}
	err := s.m.linearize(ctx)
	if err == nil && !s.m.retryCache.applied(c.OpID, s.m.now()) {
		_, err = s.m.store.AccessKey(c.ID) // a mistyped id must not raise the format
	}
	if err == nil {
		_, err = s.m.proposeDone(ctx, c) // also on a full disk
	}
	if err == nil {
		s.revoked(ctx, c.ID)
	}
	return &clusterpb.ObjectsReply{}, err
}

// FindAccessKey tells a proxy the user and the secret of a key.
func (s *accessKeysService) FindAccessKey(ctx context.Context, req *clusterpb.AccessKeyRequest) (*clusterpb.AccessKey, error) {
	if err := s.m.linearize(ctx); err != nil {
		return nil, err
	}
	k, err := s.m.store.AccessKey(req.GetId())
	if err != nil {
		return nil, err
	}
	k, opened := s.m.keys.OpenAccessKey(k)
	if !opened {
		return nil, refusal("accesskey", k.ID, syscall.ENOENT, "The secret of the access key %s is encrypted with a key that the leading master does not have. "+
			"Add that key to the file that %s names, or issue another access key", k.ID, sealing.Property)
	}
	return &clusterpb.AccessKey{Id: k.ID, User: k.User, Secret: k.Secret, CreatedMs: k.Created}, nil
}

// keysInUse are the ids of the keys that stored secrets are sealed with.
func (m *Master) keysInUse() []string {
	return sealing.KeysInUse(m.store.Mounts(), m.store.AccessKeys())
}
