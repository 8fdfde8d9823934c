package master

import (
	"context"
	"fmt"
	"syscall"

	"goosefs/metastore"
	"goosefs/ufs"
	"goosefs/ufs/scheme"
)

// pinned returns the options of a mount to be, with those that hold its source to one state. See [ufs.Pinner].
func (src *source) pinned(ctx context.Context) (options map[string]string, err error) {
	pinner, able := src.shared.UFS().(ufs.Pinner)
	if !able {
		return src.mount.Options, nil
	}
	err = src.call(ctx, func(ctx context.Context, _ ufs.UFS) error {
		pins, err := pinner.Pin(ctx)
		options = merged(src.mount.Options, pins)
		return err
	})
	return options, err
}

// keepPins returns new options of a mount with the pins that it has. Other pins are refused: the namespace would mix two states.
func keepPins(m metastore.Mount, options map[string]string) (map[string]string, error) {
	pins := scheme.Pins(m.UFS, m.Options)
	if len(pins) == 0 {
		return options, nil
	}
	options = merged(pins, options)
	return options, checkPins(m, options)
}

// checkPins refuses new options of a mount that lack one of its pins, or have another.
func checkPins(m metastore.Mount, options map[string]string) error {
	for name, value := range scheme.Pins(m.UFS, m.Options) {
		if options[name] != value {
			return &metastore.Error{
				Text: fmt.Sprintf("the option %s of %s cannot be changed; unmount it and mount it again", name, m.Path),
				Err:  pathErr("update", m.Path, syscall.EINVAL),
			}
		}
	}
	return nil
}
