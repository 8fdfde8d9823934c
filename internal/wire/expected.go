package wire

import (
	"context"
	"strconv"
	"strings"

	"google.golang.org/grpc/metadata"
)

const (
	expectedKey     = "goosefs-expected-bin"
	expectedPathMax = 4096 // two such paths fit into the headers of a call
)

// Expected is the file or directory that a caller takes a path for.
type Expected struct {
	Path   string
	Number int64
}

// Expect makes a call say what it takes a path for. Official clients never send that.
func Expect(ctx context.Context, e Expected) context.Context {
	if len(e.Path) > expectedPathMax {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, expectedKey, strconv.FormatInt(e.Number, 10)+" "+e.Path)
}

// ExpectedBy is what the caller of a server's handler gave to [Expect].
func ExpectedBy(ctx context.Context) (all []Expected) {
	for _, text := range metadata.ValueFromIncomingContext(ctx, expectedKey) {
		digits, path, _ := strings.Cut(text, " ")
		if number, err := strconv.ParseInt(digits, 10, 64); err == nil {
			all = append(all, Expected{path, number})
		}
	}
	return all
}
