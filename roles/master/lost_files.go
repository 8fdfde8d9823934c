package master

import (
	"context"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
)

// LostFiles walks through the whole namespace: what is lost is written nowhere. It lists a file as soon as its worker cannot serve it.
func (s *adminService) LostFiles(ctx context.Context, req *clusterpb.LostFilesRequest) (*clusterpb.LostFileList, error) {
	if err := s.core.Confirm(ctx); err != nil {
		return nil, err
	}
	list := &clusterpb.LostFileList{}
	stranded := strandedFiles(s.core)
	err := walk(ctx, s.core, func(at string, n *metastore.Inode) {
		index, found := s.core.FirstLostBlock(n, s.core.Now())
		if !found && lostInRestore(s.core.Store.RecordOf(n.ID, metastore.Put)) {
			index, found = 0, true
		}
		block := wire.BlockID(n.ID, index)
		if b, is := stranded[n.ID]; is && !found {
			index, block, found = wire.BlockIndex(b.Block), b.Block, true
		}
		if n.Patched && len(stranded) > 0 {
			for _, part := range s.core.Store.Parts(n.ID) {
				if b, is := stranded[part.ID]; is {
					block, found = b.Block, true
				}
			}
		}
		if !found {
			return
		}
		if list.Count++; list.Count > req.GetMost() {
			return
		}
		file := &clusterpb.LostFile{Path: at, Length: n.Length, Block: index}
		if had := s.core.Workers.Holders(block, s.core.Now()).GetHolders(); len(had) > 0 {
			file.Holder = had[0]
		}
		list.Files = append(list.Files, file)
	})
	return list, err
}

// walk visits all files that the namespace knows. What changes meanwhile may be missed.
func walk(ctx context.Context, co *core.Core, visit func(at string, n *metastore.Inode)) error {
	return co.WalkFrom(ctx, metastore.RootID, "/", visit)
}
