package roles

import (
	"context"
	"fmt"
	"io"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/wire/auth"
)

// localFailingFor is how long changes may fail before the stop of `goosefs local` no longer waits for them.
const localFailingFor = 10 * time.Second

func localClient(cfg *conf.Conf) (*client.FS, error) { return localClientWithin(cfg, 0) }

// localClientWithin is [localClient] for one that gives up on the masters after a time; 0 is the default.
func localClientWithin(cfg *conf.Conf, retryFor time.Duration) (*client.FS, error) {
	login, err := auth.LoginOf(cfg)
	if err != nil {
		return nil, err
	}
	n, err := clientNetwork(cfg, nil)
	if err != nil {
		return nil, err
	}
	return client.New(client.Config{Masters: cfg.MasterAddresses(), Network: n, Login: login, RetryFor: retryFor})
}

// drainLocal waits until the under file systems have all pending changes, or says what stays. A second signal ends the process.
func drainLocal(cfg *conf.Conf, w io.Writer) {
	say := func(format string, args ...any) { fmt.Fprintf(w, format+"\n", args...) }
	masters, err := localClient(cfg)
	if err == nil {
		defer masters.Close()
		err = masters.Drain(context.Background(), "/", localFailingFor, client.ProgressLines(func(format string, args ...any) {
			say(format+"; press Ctrl-C again to stop now and go on at the next start", args...)
		}))
	}
	if err != nil {
		say("warning: %v; keep %s: the next `goosefs local` goes on with what is pending", err, cfg.String("goosefs.work.dir"))
	}
}
