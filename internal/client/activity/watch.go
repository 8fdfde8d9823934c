package activity

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"time"

	"goosefs/internal/wire"
)

// ErrRefused is the answer to other users.
var ErrRefused = errors.New("only root and the user who runs the mount may watch it")

// Watch passes a summary for each period to each, or events if the period is 0, until each returns false or ctx ends. The mount is
// known by its device number and the user who made it.
func Watch(ctx context.Context, device string, owner uint32, period time.Duration, each func(Line) bool) error {
	conn, err := net.DialUnix("unix", nil, address(device))
	if err != nil {
		return errors.New("its process does not answer: it has ended, or runs in another network namespace, such as a pod's")
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if uid, err := wire.Peer(conn); err != nil {
		return err
	} else if !trusted(uid) && uid != owner {
		return fmt.Errorf("its socket belongs to user %d, who did not mount it", uid)
	}
	json.NewEncoder(conn).Encode(request{period}) // after a failure there may be a refusal to read
	for in := json.NewDecoder(conn); ; {
		var line Line
		switch err := in.Decode(&line); {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return fmt.Errorf("its process has ended: %w", err)
		case line.Refused:
			return ErrRefused
		case !each(line):
			return nil
		}
	}
}
