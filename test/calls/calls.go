package calls

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/pb"
	"goosefs/test/wait"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/emptypb"
)

// Call is an RPC.
type Call struct {
	For    Who
	method protoreflect.MethodDescriptor
}

// String is the name of the service and the method.
func (c Call) String() string { return fmt.Sprint(c.method.Parent().Name(), ".", c.method.Name()) }

// All returns the calls in the protos of GooseFS and of the cluster. The test fails unless the table has exactly those.
func All(t testing.TB) (all []Call) {
	t.Helper()
	listed := make(map[string]Who)
	for _, r := range table() {
		for name := range strings.FieldsSeq(r.calls) {
			listed[r.service+"."+name] = r.who
		}
	}
	for f := range protoregistry.GlobalFiles.RangeFiles {
		if !strings.Contains(string(f.Package()), "goosefs") {
			continue
		}
		for i := range f.Services().Len() {
			methods := f.Services().Get(i).Methods()
			for j := range methods.Len() {
				c := Call{method: methods.Get(j)}
				if c.For = listed[c.String()]; c.For == "" {
					t.Errorf("%s is not listed: say in test/calls/table.go who may call it", c)
					continue
				}
				delete(listed, c.String())
				all = append(all, c)
			}
		}
	}
	if len(listed) > 0 {
		t.Errorf("test/calls/table.go lists calls that do not exist: %v", listed)
	}
	slices.SortFunc(all, func(a, b Call) int { return strings.Compare(a.String(), b.String()) })
	return all
}

// Target is what the requests name: all of it is alice's alone.
type Target struct {
	Dir        string // requests name x and y in it
	File       string // exists
	ID, Number int64  // of a file
}

// request names something of the target, if the call can name anything.
func (c Call) request(to Target) proto.Message {
	block := wire.BlockID(to.ID, 0)
	switch c.method.Name() {
	case "authenticate":
		return &pb.SaslMessage{
			MessageType: pb.SaslMessageType_CHALLENGE.Enum(), AuthenticationScheme: pb.ChannelAuthenticationScheme_SIMPLE.Enum(),
			Message: []byte("\x00root\x00"), ClientId: new(fmt.Sprint(auth.NewKey().ID)),
		}
	case "WriteBlock":
		return &pb.WriteRequest{Value: &pb.WriteRequest_Command{Command: &pb.WriteRequestCommand{Id: &block}}}
	case "GetStatusBatch":
		return &pb.GetStatusBatchPRequest{Paths: []string{to.File}}
	case "RemoveBlocks":
		return &pb.RemoveBlocksPRequest{BlockIds: []int64{wire.BlockID(to.ID, 5)}}
	case "CheckFile":
		return &clusterpb.CheckFileRequest{FileId: to.ID, User: "alice"}
	case "Backlog":
		return &clusterpb.BacklogRequest{Most: 1}
	}
	req, x, y := dynamicpb.NewMessage(c.method.Input()), to.Dir+"/x", to.Dir+"/y"
	for name, value := range map[protoreflect.Name]any{
		"path": x, "link": x, "dstPath": y, "target": y, "ufsPath": "/no/such/folder", "block_id": block, "file_id": to.ID, "number": to.Number,
	} {
		if f := c.method.Input().Fields().ByName(name); f != nil && !f.IsList() && fmt.Sprintf("%T", value) == f.Kind().String() {
			req.Set(f, protoreflect.ValueOf(value))
		}
	}
	fillRequired(req)
	return req
}

func fillRequired(m protoreflect.Message) {
	for i, fields := 0, m.Descriptor().Fields(); i < fields.Len(); i++ {
		switch f := fields.Get(i); {
		case f.Cardinality() != protoreflect.Required || m.Has(f):
		case f.Message() != nil:
			fillRequired(m.Mutable(f).Message())
		default:
			m.Set(f, m.NewField(f))
		}
	}
}

// Try makes the call, and returns the bytes of its first answer.
func (c Call) Try(ctx context.Context, conn *grpc.ClientConn, to Target) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, wait.Limit)
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, fmt.Sprintf("/%s/%s", c.method.Parent().FullName(), c.method.Name()))
	if err != nil {
		return nil, err
	}
	stream.SendMsg(c.request(to)) // if it fails, RecvMsg says why
	stream.CloseSend()
	var reply emptypb.Empty
	if err = stream.RecvMsg(&reply); err == io.EOF {
		return nil, nil
	}
	answer := reply.ProtoReflect().GetUnknown()
	if batch := new(pb.GetStatusBatchPResponse); err == nil && c.method.Name() == "GetStatusBatch" && proto.Unmarshal(answer, batch) == nil && len(batch.GetFileInfos()) == 0 {
		return answer, status.Error(codes.PermissionDenied, "Permission denied: the path is left out")
	}
	return answer, err
}
