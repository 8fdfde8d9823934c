package worker

import (
	"errors"
	"os"

	"goosefs/blockcache"
	"goosefs/internal/wire/clusterpb"
)

// answerPack confirms a pack, and returns the descriptor that a client asks for.
func (w *Worker) answerPack(req *clusterpb.PackRequest) (*clusterpb.HandoutReply, *os.File) {
	id := blockcache.PackID(req.GetId())
	var f *os.File
	err := w.cache.CheckPack(id)
	switch {
	case err != nil:
	case req.GetOpen() == clusterpb.PackRequest_RECORDS:
		f, err = w.cache.OpenPack(id)
	case req.GetOpen() == clusterpb.PackRequest_INDEX:
		f, err = w.cache.OpenPackIndex(id)
	}
	switch {
	case errors.Is(err, blockcache.ErrMiss):
		return &clusterpb.HandoutReply{Refused: "the worker on this host has no such pack"}, nil
	case err != nil:
		return &clusterpb.HandoutReply{Refused: err.Error()}, nil
	case f != nil:
		w.counts.shortCircuits.Add(1)
	}
	return &clusterpb.HandoutReply{Pack: req.GetId(), Here: f != nil}, f
}
