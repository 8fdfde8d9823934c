package roles

import (
	"context"
	"log/slog"
	"time"

	"goosefs/internal/conf"
	"goosefs/roles/worker"
)

// stopLinesEvery is the time between two lines of the log about a stop that takes long.
const stopLinesEvery = 5 * time.Second

// stopWorker ends a worker once others have what only it had. What it has to give up on stays in its cache, so that is no failure.
func stopWorker(w *worker.Worker, cfg *conf.Conf, log *slog.Logger) error {
	if limit := cfg.Duration("goosefs.worker.stop.timeout"); limit > 0 {
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		defer cancel()
		manager := newManager(log)
		var logged time.Time
		err := w.HandOver(ctx, cfg.Duration("goosefs.worker.stop.stuck.timeout"), func(waitsFor string) {
			manager.tell(manager.StillStopping(waitsFor))
			if time.Since(logged) >= stopLinesEvery {
				logged = time.Now()
				log.Info("handing over before the stop; a second signal stops the worker now", "left", waitsFor)
			}
		})
		if err != nil {
			log.Warn("stopping with the only copy of written data; keep this worker's folders and start it again", "err", err)
		}
	}
	w.Drain()
	return w.Close()
}
