package shell

import "context"

// checkedReads is a cluster for commands that write again what they read: workers check each byte of it, see client.FS.OpenChecked.
func checkedReads(c cluster) cluster {
	if real, ok := c.(clientCluster); ok {
		return checkedCluster{real}
	}
	return c
}

type checkedCluster struct{ clientCluster }

func (c checkedCluster) Open(ctx context.Context, path string) (file, error) {
	f, err := c.FS.Open(ctx, path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return c.OpenChecked(f.Info()), nil
}
