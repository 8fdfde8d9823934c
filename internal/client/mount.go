package client

import (
	"cmp"
	"context"
	"slices"

	"goosefs/internal/wire/pb"
)

// Mount makes the under file system at the URI ufs appear at path.
func (f *FS) Mount(ctx context.Context, path, ufs string, o MountOptions) error {
	req := &pb.MountPRequest{GoosefsPath: &path, UfsPath: &ufs, Options: &pb.MountPOptions{
		ReadOnly: &o.ReadOnly, Shared: &o.Shared, Properties: o.Options, Secrets: o.Secrets, CommonOptions: newOperation(),
	}}
	return change(ctx, f.files("mount", path).Mount, req)
}

// UpdateMount gives the mount at path other settings, all of them. What is cached stays, and readers go on. An option keeps a
// secret value that is given as [MountPoint] shows it.
func (f *FS) UpdateMount(ctx context.Context, path string, o MountOptions) error {
	req := &pb.UpdateMountPRequest{GoosefsPath: &path, Options: &pb.MountPOptions{
		ReadOnly: &o.ReadOnly, Shared: &o.Shared, Properties: o.Options, Secrets: o.Secrets, CommonOptions: newOperation(),
	}}
	return change(ctx, f.files("update", path).UpdateMount, req)
}

// Unmount takes the mount at path away. The under file system is not touched.
func (f *FS) Unmount(ctx context.Context, path string) error {
	req := &pb.UnmountPRequest{GoosefsPath: &path, Options: &pb.UnmountPOptions{CommonOptions: newOperation()}}
	return change(ctx, f.files("unmount", path).Unmount, req)
}

// Mounts is the mount table, by path.
func (f *FS) Mounts(ctx context.Context) ([]MountPoint, error) {
	resp, err := f.files("mounts", "/").GetMountTable(ctx, &pb.GetMountTablePRequest{})
	if err != nil {
		return nil, err
	}
	var mounts []MountPoint
	for path, p := range resp.GetMountPoints() {
		mounts = append(mounts, MountPoint{
			Path: path, UFS: p.GetUfsUri(), Type: p.GetUfsType(), Capacity: p.GetUfsCapacityBytes(), Used: p.GetUfsUsedBytes(),
			ReadOnly: p.GetReadOnly(), Shared: p.GetShared(), Options: p.GetProperties(), ID: p.GetMountId(),
		})
	}
	slices.SortFunc(mounts, func(a, b MountPoint) int { return cmp.Compare(a.Path, b.Path) })
	return mounts, nil
}
