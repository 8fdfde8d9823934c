package shell

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"goosefs/internal/client"
)

const (
	uploadPaused  = 10 * time.Second // without a part; it counts if such uploads hold a quarter of the cache
	uploadStalled = time.Hour        // it always counts
)

// checkUploads tells of the caller's multipart uploads that get no parts; a superuser hears of all. said is false if there are none.
func checkUploads(ctx context.Context, s *session, c cluster) (said, healthy bool, err error) {
	uploads, err := c.Uploads(ctx)
	if errnoOf(err) == syscall.EACCES || err == nil && len(uploads) == 0 {
		return false, true, nil
	} else if err != nil {
		return false, false, err
	}
	workers, err := c.Workers(ctx)
	if err != nil {
		return false, false, err
	}
	var capacity int64
	live, _ := byLife(workers)
	for _, w := range live {
		for _, t := range w.Tiers {
			capacity += t.Quota
		}
	}
	problem, hint := diagnoseUploads(uploads, capacity)
	if problem == "" {
		return false, true, nil
	}
	s.finding("writes", "", problem, "If their clients are gone, abort them: aws s3api list-multipart-uploads, and abort-multipart-upload. "+
		"The masters do so after goosefs.master.multipart.abandoned.timeout, and earlier if the cache is short of room.", hint)
	return true, hint, nil
}

// diagnoseUploads says what is wrong with some uploads; "" if nothing is. It is only a hint while they leave half of the cache.
func diagnoseUploads(uploads []client.Upload, capacity int64) (problem string, hint bool) {
	var largest client.Upload
	var count, bytes int64
	stalled := false
	for _, u := range uploads {
		if u.Idle < uploadPaused || u.Bytes == 0 {
			continue
		}
		count, bytes, stalled = count+1, bytes+u.Bytes, stalled || u.Idle >= uploadStalled
		if u.Bytes > largest.Bytes {
			largest = u
		}
	}
	if count == 0 || !stalled && bytes < capacity/4 {
		return "", false
	}
	return fmt.Sprintf("%d unfinished multipart upload(s) of S3 clients hold %s of the cache's %s, and get no parts. The largest is %s, by %s, idle for %s.",
		count, humanSize(bytes), humanSize(capacity), shown(largest.Path), largest.Owner,
		largest.Idle.Round(time.Second)), bytes <= capacity/2
}
