package daemon

import (
	"context"
	"encoding/json"
	"log/slog"
	"strings"

	"goosefs/internal/conf"
	"goosefs/internal/host/hostcheck"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/portcheck"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// RegisterInspection lets administrators look at a running process, and change the level of its log.
// It has a server answer about its process: its configuration, which may change, the name under which others reach it, its log
// (see [WithLevel]) and, of a worker, the files that are read most.
// ports checks the ports of other processes.
func RegisterInspection(server *grpc.Server, c func() *conf.Conf, host string, log *slog.Logger, hot func() []*clusterpb.HotFile, ports portcheck.Prober) {
	clusterpb.RegisterProcessServer(server, &service{conf: c, host: host, log: log, hot: hot, ports: ports})
}

type service struct {
	clusterpb.UnimplementedProcessServer
	conf  func() *conf.Conf
	host  string
	ports portcheck.Prober
	log   *slog.Logger
	hot   func() []*clusterpb.HotFile // nil: there are none
}

// CheckPorts tells which ports of the cluster this process cannot connect to.
func (s *service) CheckPorts(ctx context.Context, req *clusterpb.CheckPortsRequest) (*clusterpb.CheckedPorts, error) {
	c := s.conf()
	return &clusterpb.CheckedPorts{Closed: s.ports.Closed(ctx, c, req.GetAddresses()), WebPort: int32(s.ports.WebPort(c))}, nil
}

// HotFiles tells what is read most.
func (s *service) HotFiles(context.Context, *clusterpb.HotFilesRequest) (*clusterpb.HotFileList, error) {
	if s.hot == nil {
		return &clusterpb.HotFileList{}, nil
	}
	return &clusterpb.HotFileList{Files: s.hot()}, nil
}

// Describe tells the configuration, without secrets, and what is found on the host.
func (s *service) Describe(ctx context.Context, _ *clusterpb.DescribeRequest) (*clusterpb.ProcessDescription, error) {
	c := s.conf()
	if c == nil { // in tests, which configure a process otherwise
		c = conf.Defaults()
	}
	facts, err := json.Marshal(hostcheck.Gather(ctx, c, s.host, nil))
	if err != nil {
		return nil, err
	}
	d := &clusterpb.ProcessDescription{Host: facts}
	if level := LevelOf(s.log); level != nil {
		d.LogLevel = levelName(level.Level())
	}
	for _, e := range c.All() {
		d.Properties = append(d.Properties, &clusterpb.ProcessProperty{Name: e.Name, Value: e.Shown(), Source: e.Source})
	}
	return d, nil
}

// SetLogLevel changes the level of the log.
func (s *service) SetLogLevel(ctx context.Context, req *clusterpb.SetLogLevelRequest) (*clusterpb.SetLogLevelReply, error) {
	var to slog.Level
	if err := to.UnmarshalText([]byte(strings.ToUpper(req.GetLevel()))); err != nil {
		return nil, status.Errorf(codes.InvalidArgument, "there is no log level %q: write debug, info, warn or error", req.GetLevel())
	}
	level := LevelOf(s.log)
	if level == nil {
		return nil, status.Error(codes.FailedPrecondition, "the log level of this process cannot be changed while it runs")
	}
	was := level.Level()
	level.Set(to)
	s.log.Log(ctx, max(was, to, slog.LevelInfo), "an administrator changed the log level", "level", levelName(to), "was", levelName(was))
	return &clusterpb.SetLogLevelReply{Level: levelName(to), Was: levelName(was)}, nil
}

func levelName(l slog.Level) string { return strings.ToLower(l.String()) }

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
