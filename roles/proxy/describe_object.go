package proxy

import (
	"context"
	"syscall"

	"goosefs/internal/client"
	"goosefs/internal/wire/clusterpb"
)

// mount is one of a cluster.
type mount struct {
	cluster string
	id      int64
}

// describe tells the headers of an object. The masters read those of an object that another program has put from its bucket. With
// present they also ask for what may have changed there since, such as tags.
func (q *request) describe(ctx context.Context, info client.Info, present bool) (*clusterpb.ObjectDescription, error) {
	in := mount{info.ClusterID, info.MountID}
	if _, plain := q.proxy.plain.Load(in); plain || info.Dir || info.Persistence == "NOT_PERSISTED" || info.Description != nil && !present {
		return info.Object(), nil
	}
	reply, err := q.fs.DescribeObject(ctx, info, present)
	if reply.GetPlain() {
		q.proxy.plain.Store(in, true)
	}
	return reply.GetDescription(), err
}

// describeForRead is describe for an object that is served also while its bucket does not answer: it then has no headers. It fails only
// at the first try, if the bucket has another version.
func (q *request) describeForRead(info client.Info, first bool) (*clusterpb.ObjectDescription, error) {
	looking, cancel := context.WithTimeout(q.ctx, q.proxy.options.lookFor)
	defer cancel()
	d, err := q.describe(looking, info, false)
	if err == nil || first && errnoOf(err) == syscall.ESTALE {
		return d, err
	}
	q.proxy.log.Warn("an object is served without the headers that its bucket has", "path", info.Path, "err", err)
	return info.Object(), nil
}

// present finds an object and its headers as its source has them now.
func (q *request) present(o object) (info client.Info, d *clusterpb.ObjectDescription, err error) {
	for range readTries {
		if info, err = q.stat(o, true); err != nil {
			break
		}
		if d, err = q.describe(q.ctx, info, true); errnoOf(err) != syscall.ESTALE {
			break
		}
	}
	return info, d, err
}
