package client

import (
	"context"
	"crypto/rand"
	"time"

	"goosefs/internal/wire/clusterpb"
)

// AccessKey lets a client of the S3 proxy act as a user.
type AccessKey struct {
	ID, User string
	Secret   string // empty in a list
	Created  time.Time
}

func accessKeyOf(k *clusterpb.AccessKey) AccessKey {
	return AccessKey{k.GetId(), k.GetUser(), k.GetSecret(), millis(k.GetCreatedMs())}
}

// IssueAccessKey makes a new key for a user. Its id and its secret are as long as those of S3.
func (f *FS) IssueAccessKey(ctx context.Context, user string) (AccessKey, error) {
	key := &clusterpb.AccessKey{Id: "GFS" + rand.Text()[:17], User: user, Secret: rand.Text()[:20] + rand.Text()[:20], CreatedMs: time.Now().UnixMilli()}
	req := &clusterpb.IssueAccessKeyRequest{Key: key, Operation: operationID()}
	_, err := clusterpb.NewAccessKeysClient(f.toLeader("issue", user)).IssueAccessKey(ctx, req)
	if err != nil {
		return AccessKey{}, err
	}
	return accessKeyOf(key), nil
}

// AccessKeys lists all keys, by id.
func (f *FS) AccessKeys(ctx context.Context) (keys []AccessKey, err error) {
	list, err := clusterpb.NewAccessKeysClient(f.toLeader("list", "the access keys")).ListAccessKeys(ctx, &clusterpb.ListAccessKeysRequest{})
	for _, k := range list.GetKeys() {
		keys = append(keys, accessKeyOf(k))
	}
	return keys, err
}

// RevokeAccessKey removes a key.
func (f *FS) RevokeAccessKey(ctx context.Context, id string) error {
	req := &clusterpb.AccessKeyRequest{Id: id, Operation: operationID()}
	return change(ctx, clusterpb.NewAccessKeysClient(f.toLeader("revoke", id)).RevokeAccessKey, req)
}

// FindAccessKey gets a key with its secret. It needs the rights of a worker.
func (f *FS) FindAccessKey(ctx context.Context, id string) (AccessKey, error) {
	k, err := clusterpb.NewAccessKeysClient(f.toLeader("find", id)).FindAccessKey(ctx, &clusterpb.AccessKeyRequest{Id: id})
	return accessKeyOf(k), err
}
