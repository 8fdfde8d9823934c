package up

import (
	_ "embed"
	"strings"

	"goosefs/internal/manifest"
)

// The example manifests, which the quick start runs.
var (
	//go:embed seed/dataset.yaml
	seedDataset string
	//go:embed seed/runtime.yaml
	seedRuntime string
)

// seedDocuments parses the example manifests, as if they were given by -f.
func seedDocuments() ([]manifest.Document, []manifest.Warning, error) {
	return manifest.Parse("seed", strings.NewReader(seedDataset+"\n---\n"+seedRuntime))
}
