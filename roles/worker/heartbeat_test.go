package worker

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/wire/pb"
)

type heartbeatCounter struct {
	readStream
	sent int
	err  error
}

func (c *heartbeatCounter) Send(*pb.ReadResponse) error {
	c.sent++
	return c.err
}

func TestHeartbeatOnlyForABusyDisk(t *testing.T) {
	for name, c := range map[string]struct {
		read, busy time.Duration
		err        error
		want       int
	}{
		"quick read":     {time.Millisecond, time.Hour, nil, 0},
		"long queue":     {3 * time.Second, time.Hour, nil, 7},
		"hung disk":      {time.Minute, 0, nil, 0},
		"hangs later":    {time.Minute, time.Second, nil, 2},
		"stuck read":     {time.Minute, time.Hour, nil, diskChecks},
		"client is gone": {time.Minute, time.Hour, io.EOF, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			stream, began := &heartbeatCounter{err: c.err}, time.Now()
			h := startHeartbeat(stream, func() bool { return time.Since(began) < c.busy })
			time.Sleep(c.read)
			h.stop()
			if time.Sleep(time.Minute); stream.sent != c.want {
				t.Errorf("%s: %d messages, want %d", name, stream.sent, c.want)
			}
		})
	}
}
