package worker

import (
	"context"
	"errors"
	"syscall"
	"time"

	"goosefs/blockcache"
	"goosefs/internal/wire"
)

// roomPatience is how long a write waits for room at one place. S3 clients give up after a minute of silence.
const roomPatience = 25 * time.Second

// withRoom calls write, and again while the cache is full and room may come, if the writer has asked for that: see [wire.WaitForRoom].
// Meanwhile the stream is not read, which slows the writer down.
func (w *Worker) withRoom(ctx context.Context, needed int64, write func() error) error {
	full := func(err error) bool { return errnoOf(err) == syscall.ENOSPC && !errors.Is(err, blockcache.ErrNoDisk) }
	err := write()
	if !full(err) || !wire.WaitsForRoom(ctx) {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, roomPatience)
	defer cancel()
	var short wire.RoomShortage
	for full(err) && short.Await(waiting, w.masters, needed, false) {
		err = write()
	}
	return err
}
