package shell

import (
	"context"

	"goosefs/internal/client"
)

// What is kept in step is a path with this property: GooseFS 1.x has events of HDFS instead, for HDFS alone.
const (
	syncProperty = "goosefs.user.file.metadata.sync.interval"
	syncInterval = "30s"
)

func startSyncVerb() verb {
	return verb{
		name: "startSync", args: "<path>",
		summary: "show what changes in the under file system within " + syncInterval,
		about: "Directories below the path are compared with the under file system while they are in use. " +
			"It sets " + syncProperty + " for the path, for which goosefs fsadmin pathConf takes other intervals.",
		examples: []string{"goosefs fs startSync /data"},
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			return s.set(ctx, client.SettingsChange{Properties: map[string]string{syncProperty: syncInterval}}, "Started automatic syncing of '%s'.\n")
		},
	}
}

func stopSyncVerb() verb {
	return verb{
		name: "stopSync", args: "<path>",
		summary:  "end what startSync began",
		about:    "The path gets the interval of its source again.",
		examples: []string{"goosefs fs stopSync /data"},
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			return s.set(ctx, client.SettingsChange{Remove: []string{syncProperty}}, "Stopped automatic syncing of '%s'.\n")
		},
	}
}

func getSyncPathListVerb() verb {
	return verb{
		name: "getSyncPathList", summary: "list the paths that startSync was called for",
		examples: []string{"goosefs fs getSyncPathList"},
		flags:    onlyJSON,
		run: func(ctx context.Context, s *session) error {
			return s.listPathsWith(ctx, "The following paths are under active sync\n", "interval", func(properties map[string]string) (any, bool) {
				interval, synced := properties[syncProperty]
				return interval, synced
			})
		},
	}
}
