package proxy

import (
	"context"

	"goosefs/internal/client"
	"goosefs/internal/rights"
	"goosefs/internal/wire/clusterpb"
)

// publish gives an object its name. One that has copied bytes is no more open than any of their originals, see [rights.Copying].
func (q *request) publish(ctx context.Context, req *clusterpb.PutObjectRequest) (client.Info, error) {
	rule, widens := rights.Copying{Umask: q.fs.Umask() | 0o111}, false
	req.Mode = 0o666
	for _, original := range q.originals {
		req.Mode &= rights.Copying{}.First(original) | 0o600
		widens = widens || rule.MayWiden(original)
	}
	if req.Mode&0o044 == 0o044 && !widens { // everybody may read the bytes already
		return q.fs.PutObject(ctx, req)
	}
	old, err := q.fs.Stat(ctx, req.GetPath(), client.StatOptions{})
	if err == nil && !old.Dir && old.Symlink == "" {
		if err := q.narrow(ctx, req, old); err != nil {
			return client.Info{}, err
		}
		return q.fs.PutObject(ctx, req)
	} else if err != nil && !isAbsent(err) {
		return client.Info{}, err
	}
	info, err := q.fs.PutObject(ctx, req)
	if err != nil {
		return info, err
	}
	mode := uint32(0o777)
	for _, original := range q.originals {
		mode &= rule.Final(original, info.Rights())
	}
	if mode != info.Mode {
		err = q.fs.SetAttributes(ctx, req.GetPath(), client.Attributes{Mode: &mode})
	}
	return info, err
}

// narrow closes a file that a copy is about to replace, since the copy takes over its rights. Only its owner can do that: others are refused.
func (q *request) narrow(ctx context.Context, req *clusterpb.PutObjectRequest, old client.Info) error {
	mode := old.Mode
	for _, original := range q.originals {
		mode &= original.ModeFor(old.Rights()) | 0o7700
	}
	if (old.Mode&^mode)&0o044 == 0 {
		return nil
	}
	if req.GetIfMatch()+req.GetIfNoneMatch() != "" { // a copy that is refused changes nothing
		if err := q.fs.CheckObject(ctx, req); err != nil {
			return err
		}
	}
	return q.fs.SetAttributes(ctx, req.GetPath(), client.Attributes{Mode: &mode})
}
