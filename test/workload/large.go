package workload

import (
	"errors"
	"os"
	"time"
)

const (
	largeName   = "large"
	largeLength = 30 << 20
	largePiece  = 1 << 20
	largeHeader = 100
)

// What happens to a large file just before its last bytes are written. One whose mount is killed is abandoned, and written again.
const (
	untouched = iota
	headed    // its first bytes are written only now
	synced
	renamed
	removed
	fates
)

// writeLarge writes a file in order, and so slowly that its parts can leave before its close. It replaces the one before, if that is there.
func (w *writer) writeLarge() {
	const other = largeName + ".done"
	for _, name := range []string{largeName, other} {
		if _, known := w.tree[name]; known {
			w.check(name)
		}
	}
	f, fate := File{Seed: w.r.Uint64(), Length: largeLength + w.r.IntN(largePiece)}, w.r.IntN(fates)
	data := f.Bytes()
	w.insist(func(bool) error {
		file, err := os.OpenFile(w.path(largeName), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
		if err != nil {
			return err
		}
		return errors.Join(writeSlowly(file, data, fate, w.path(other)), file.Close())
	})
	w.report.Large++
	switch delete(w.tree, largeName); fate {
	case removed:
	case renamed:
		w.tree[other] = f
	default:
		w.tree[largeName] = f
	}
}

func writeSlowly(file *os.File, data []byte, fate int, other string) (err error) {
	for at := 0; at < largeLength; at += largePiece {
		piece := data[at:][:largePiece]
		if at == 0 && fate == headed {
			piece = append(make([]byte, largeHeader), piece[largeHeader:]...)
		}
		if _, err := file.Write(piece); err != nil {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
	switch fate {
	case headed:
		_, err = file.WriteAt(data[:largeHeader], 0)
	case synced:
		err = file.Sync()
	case renamed:
		err = os.Rename(file.Name(), other)
	case removed:
		err = os.Remove(file.Name())
	}
	if err == nil {
		_, err = file.Write(data[largeLength:])
	}
	return err
}
