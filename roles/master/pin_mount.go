package master

import (
	"fmt"
	"syscall"

	"goosefs/metastore"
	"goosefs/roles/master/sources"
	"goosefs/ufs/scheme"
)

// keepPins returns new options of a mount with the pins that it has. Other pins are refused: the namespace would mix two states.
func keepPins(m metastore.Mount, options map[string]string) (map[string]string, error) {
	pins := scheme.Pins(m.UFS, m.Options)
	if len(pins) == 0 {
		return options, nil
	}
	options = sources.Merged(pins, options)
	return options, checkPins(m, options)
}

// checkPins refuses new options of a mount that lack one of its pins, or have another.
func checkPins(m metastore.Mount, options map[string]string) error {
	for name, value := range scheme.Pins(m.UFS, m.Options) {
		if options[name] != value {
			return &metastore.Error{
				Text: fmt.Sprintf("the option %s of %s cannot be changed; unmount it and mount it again", name, m.Path),
				Err:  metastore.PathError("update", m.Path, syscall.EINVAL),
			}
		}
	}
	return nil
}
