package master

import (
	"context"
	"syscall"

	"goosefs/internal/secrets"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
	"goosefs/roles/master/sources"
)

// accessKeysService keeps the keys of S3 clients. Their secrets are sealed like those of mounts.
type accessKeysService struct {
	clusterpb.UnimplementedAccessKeysServer
	core    *core.Core
	revoked func(ctx context.Context, id string) // is told of each key that is removed
}

// How long the secret of an access key may be.
const (
	leastSecret = 16
	mostSecret  = 128
)

// IssueAccessKey stores a key that the caller has made.
func (s *accessKeysService) IssueAccessKey(ctx context.Context, req *clusterpb.IssueAccessKeyRequest) (*clusterpb.ObjectsReply, error) {
	if _, err := s.core.Leads(); err != nil {
		return nil, err
	}
	k := metastore.AccessKey{ID: req.GetKey().GetId(), User: req.GetKey().GetUser(), Secret: req.GetKey().GetSecret()}
	if err := auth.CheckUser(k.User); err != nil {
		return nil, metastore.NewError("issue", "", syscall.EINVAL, "%.64q cannot be a user: %v", k.User, err)
	}
	if len(k.Secret) < leastSecret || len(k.Secret) > mostSecret || secrets.HoldsSealed(k.Secret) {
		return nil, metastore.NewError("issue", "", syscall.EINVAL, "The secret of an access key has %d to %d bytes, and is not encrypted", leastSecret, mostSecret)
	}
	if s.core.Keys.Configured() {
		own, err := s.core.Keys.Held()
		if err != nil {
			return nil, metastore.NewError("issue", "", syscall.EIO, "cannot store the secret: master %s cannot read its key (%v); see goosefs fsadmin doctor masters", s.core.Options.Address, err)
		}
		id, _ := sources.ChooseKey(own, s.core.KeyHolders())
		k, _ = s.core.Keys.SealAccessKey(k, id)
	}
	_, err := s.core.Propose(ctx, metastore.AddAccessKey{Header: core.WithOperation(s.core.Header(), req.GetOperation()), Key: k})
	return &clusterpb.ObjectsReply{}, err
}

// ListAccessKeys lists all keys, without their secrets.
func (s *accessKeysService) ListAccessKeys(ctx context.Context, _ *clusterpb.ListAccessKeysRequest) (*clusterpb.AccessKeyList, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	list := &clusterpb.AccessKeyList{}
	for _, k := range s.core.Store.AccessKeys() {
		list.Keys = append(list.Keys, &clusterpb.AccessKey{Id: k.ID, User: k.User, CreatedMs: k.Created})
	}
	return list, nil
}

// RevokeAccessKey removes a key.
func (s *accessKeysService) RevokeAccessKey(ctx context.Context, req *clusterpb.AccessKeyRequest) (*clusterpb.ObjectsReply, error) {
	c := metastore.RemoveAccessKey{Header: core.WithOperation(s.core.Header(), req.GetOperation()), ID: req.GetId()}
	err := s.core.Confirm(ctx)
	if err == nil && !s.core.Applied(c.OpID) {
		_, err = s.core.Store.AccessKey(c.ID) // a mistyped id must not raise the format
	}
	if err == nil {
		_, err = s.core.ProposeReserved(ctx, c) // also on a full disk
	}
	if err == nil {
		s.revoked(ctx, c.ID)
	}
	return &clusterpb.ObjectsReply{}, err
}

// FindAccessKey tells a proxy the user and the secret of a key.
func (s *accessKeysService) FindAccessKey(ctx context.Context, req *clusterpb.AccessKeyRequest) (*clusterpb.AccessKey, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	k, err := s.core.Store.AccessKey(req.GetId())
	if err != nil {
		return nil, err
	}
	k, opened := s.core.Keys.OpenAccessKey(k)
	if !opened {
		return nil, metastore.NewError("accesskey", k.ID, syscall.ENOENT, "The secret of the access key %s is encrypted with a key that the leading master does not have. "+
			"Add that key to the file that %s names, or issue another access key", k.ID, sources.SealingProperty)
	}
	return &clusterpb.AccessKey{Id: k.ID, User: k.User, Secret: k.Secret, CreatedMs: k.Created}, nil
}

// keysInUse are the ids of the keys that stored secrets are sealed with.
func keysInUse(co *core.Core) []string {
	return sources.KeysInUse(co.Store.Mounts(), co.Store.AccessKeys())
}
