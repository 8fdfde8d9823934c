package daemon

import "log/slog"

// WithLevel notes with a log where its level is, for those who have only the log.
func WithLevel(log *slog.Logger, level *slog.LevelVar) *slog.Logger {
	return slog.New(leveled{log.Handler(), level})
}

// LevelOf is the level that [WithLevel] noted, or nil.
func LevelOf(log *slog.Logger) *slog.LevelVar {
	if log == nil {
		return nil
	}
	h, _ := log.Handler().(leveled)
	return h.level
}

type leveled struct {
	slog.Handler
	level *slog.LevelVar
}

func (l leveled) WithAttrs(attrs []slog.Attr) slog.Handler {
	return leveled{l.Handler.WithAttrs(attrs), l.level}
}

func (l leveled) WithGroup(name string) slog.Handler {
	return leveled{l.Handler.WithGroup(name), l.level}
}
