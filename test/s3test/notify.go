package s3test

import (
	"context"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/notification"
)

// NotifyQueue has a bucket send an event to an SQS queue for each object that is created or removed.
func (g *Gateway) NotifyQueue(ctx context.Context, bucket, queueARN string) error {
	return g.Owner.SetBucketNotification(ctx, bucket, notification.Configuration{QueueConfigs: []notification.QueueConfig{{
		Config: notification.Config{ID: "all", Events: []notification.EventType{notification.ObjectCreatedAll, notification.ObjectRemovedAll}},
		Queue:  queueARN,
	}}})
}

// Remove removes an object as the server's owner.
func (g *Gateway) Remove(ctx context.Context, bucket, key string) error {
	return g.Owner.RemoveObject(ctx, bucket, key, minio.RemoveObjectOptions{})
}
