package wire

import (
	"context"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// changeTimeKey is the trailer of a call whose reply, as GooseFS defines it, has no field for the time.
const changeTimeKey = "goosefs-change-time"

// TellChangeTime tells a caller that used [Quietly] the time of its change, in Unix milliseconds. No invalidation makes it ask for that.
func TellChangeTime(ctx context.Context, millis int64) {
	if IsQuiet(ctx) {
		_ = grpc.SetTrailer(ctx, metadata.Pairs(changeTimeKey, strconv.FormatInt(millis, 10))) // or the caller uses its own clock
	}
}

// ChangeTime is what [TellChangeTime] has put into a trailer. If there is nothing, it is now.
func ChangeTime(trailer metadata.MD) time.Time {
	for _, told := range trailer.Get(changeTimeKey) {
		if millis, err := strconv.ParseInt(told, 10, 64); err == nil {
			return time.UnixMilli(millis)
		}
	}
	return time.Now()
}
