package client

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
)

// Rejoin has the master at an address for clients leave a cluster, set its journal aside, and join the masters that it lists. It returns
// when the master has accepted. A master refuses if it is not in that cluster, or finds no other.
func (f *FS) Rejoin(ctx context.Context, master, cluster string) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryWithin)
	defer cancel()
	_, err := clusterpb.NewMembershipClient(f.toMaster(master)).Rejoin(ctx, &clusterpb.RejoinRequest{ClusterId: cluster})
	switch {
	case err == nil:
		return nil
	case wire.Unreached(err):
		return fmt.Errorf("no master answers at %s (%s): %w", master, wire.Reason(err), syscall.EHOSTUNREACH)
	}
	if err = wire.FromStatus("rejoin", master, err); errors.Is(err, errors.ErrUnsupported) {
		return fmt.Errorf("%s is not a master's port for clients: %w", master, syscall.ENOTSUP)
	}
	return err
}
