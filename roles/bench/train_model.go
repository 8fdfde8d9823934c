package bench

import (
	"math/rand/v2"
	"time"
)

// model is a training workload of MLPerf Storage v3.0, on a B200. The figures are those of mlcommons/storage, configs/dlio/workload.
type model struct {
	name, title string
	// A file is one sample. Sizes are normally distributed.
	meanSize, sizeDeviation int64
	batch                   int           // files in a step of one accelerator
	readers                 int           // of one accelerator
	compute                 time.Duration // of a step
	pass                    float64       // the least utilization at which an accelerator counts as busy
}

const (
	// officialSteps is how long a valid run of MLPerf Storage lasts at least.
	officialSteps = 500
	// officialMemories is how many times the host's memory its dataset has at least.
	officialMemories = 5
)

func findModel(name string) (model, bool) {
	for _, m := range []model{
		{name: "retinanet", title: "RetinaNet", meanSize: 322_957, batch: 24, readers: 8, compute: 47_550 * time.Microsecond, pass: 0.85},
		{name: "unet3d", title: "UNet3D", meanSize: 146_600_628, sizeDeviation: 68_341_808, batch: 7, readers: 4, compute: 162 * time.Millisecond, pass: 0.90},
	} {
		if m.name == name {
			return m, true
		}
	}
	return model{}, false
}

// demand is the files a second that an accelerator takes if it never waits.
func (m model) demand() float64 { return float64(m.batch) / m.compute.Seconds() }

// sizes returns the sizes of as many files as fit into total bytes. They are the same each time, and within two deviations of the mean.
func (m model) sizes(total int64) (sizes []int64) {
	random := rand.New(rand.NewPCG(1, 2))
	for {
		size := m.meanSize + int64(max(-2, min(2, random.NormFloat64()))*float64(m.sizeDeviation))
		if size > total {
			return sizes
		}
		sizes, total = append(sizes, size), total-size
	}
}
