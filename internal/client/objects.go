package client

import (
	"cmp"
	"context"
	"strings"
	"time"

	"goosefs/internal/wire"
	"goosefs/internal/wire/clusterpb"
	"goosefs/internal/wire/history"

	"google.golang.org/grpc"
)

// Objects makes the calls of the S3 proxy. internal/wire/proto/cluster/objects.proto describes them and their errors. Those that change
// something set the operation id of the request. Their write type is that of [WithDefaultWriteType].
type Objects struct {
	conn     *connection
	reserved *reserved // learns when the masters refuse the bytes of a small file
}

// Object describes a file or directory as S3 has it.
func (i Info) Object() *clusterpb.ObjectDescription {
	return wire.Version{Description: i.Description, Dir: i.Dir, ID: i.ID, Length: i.Length, CreatedMs: i.Created.UnixMilli()}.Object()
}

// objects returns the leader's object service.
func (o *Objects) objects(op, path string) clusterpb.ObjectsClient {
	return clusterpb.NewObjectsClient(o.conn.toLeader(op, path))
}

// changeObject runs a call of the object service that has a write type.
func changeObject[Request interface{ GetPath() string }, Reply any](ctx context.Context, o *Objects, op string, req Request,
	call func(clusterpb.ObjectsClient, context.Context, Request, ...grpc.CallOption) (Reply, error),
) (Reply, error) {
	ctx = o.conn.changing(ctx)
	return call(o.objects(op, req.GetPath()), ctx, req)
}

// CheckObject fails if [Objects.PutObject] would, as far as that is known before the bytes are written.
func (o *Objects) CheckObject(ctx context.Context, req *clusterpb.PutObjectRequest) error {
	_, err := changeObject(ctx, o, "put", req, clusterpb.ObjectsClient.CheckObject)
	return err
}

// PutObject gives a path a new file in one step, and makes its parents. It takes the umask from the mode of the request, which is 0666 by default.
func (o *Objects) PutObject(ctx context.Context, req *clusterpb.PutObjectRequest) (Info, error) {
	req.Operation, req.Mode = operationID(), cmp.Or(req.Mode, 0o666)&^o.conn.cfg.Umask
	reply, err := changeObject(ctx, o, "put", req, clusterpb.ObjectsClient.PutObject)
	if err != nil {
		return Info{}, o.reserved.noteContentRefused(err)
	}
	return infoOf(reply.GetFileInfo()), nil
}

// MarkDirectory makes an object of a directory.
func (o *Objects) MarkDirectory(ctx context.Context, req *clusterpb.MarkDirectoryRequest) error {
	req.Operation = operationID()
	_, err := changeObject(ctx, o, "put", req, clusterpb.ObjectsClient.MarkDirectory)
	return err
}

// DescribeObject tells the headers and tags of a version of a file, also those that only its bucket has.
func (o *Objects) DescribeObject(ctx context.Context, info Info, present bool) (*clusterpb.DescribedObject, error) {
	req := &clusterpb.DescribeObjectRequest{Path: info.Path, Id: info.ID, Present: present}
	return clusterpb.NewDescriptionsClient(o.conn.toLeader("stat", info.Path)).DescribeObject(history.Pin(ctx, info.ClusterID), req)
}

// TagObject replaces the tags of a file.
func (o *Objects) TagObject(ctx context.Context, req *clusterpb.TagObjectRequest) error {
	return change(ctx, clusterpb.NewDescriptionsClient(o.conn.toLeader("tag", req.GetPath())).TagObject, req)
}

// DeleteObject removes a file, or the object that a directory is, and the directories above that only it has implied.
func (o *Objects) DeleteObject(ctx context.Context, req *clusterpb.DeleteObjectRequest) error {
	req.Operation = operationID()
	_, err := changeObject(ctx, o, "delete", req, clusterpb.ObjectsClient.DeleteObject)
	return err
}

// ListObjects lists a page of a tree in S3's order.
func (o *Objects) ListObjects(ctx context.Context, req *clusterpb.ListObjectsRequest) (*clusterpb.ObjectPage, error) {
	return o.objects("list", req.GetPath()).ListObjects(ctx, req)
}

// StartMultipart begins an upload in parts, and returns its id.
func (o *Objects) StartMultipart(ctx context.Context, req *clusterpb.StartMultipartRequest) (int64, error) {
	req.Operation = operationID()
	upload, err := changeObject(ctx, o, "upload", req, clusterpb.ObjectsClient.StartMultipart)
	return upload.GetId(), err
}

// PlacePart says where the bytes of a part are to be written.
func (o *Objects) PlacePart(ctx context.Context, req *clusterpb.PlacePartRequest) (*clusterpb.PartPlace, error) {
	return changeObject(ctx, o, "upload", req, clusterpb.ObjectsClient.PlacePart)
}

// AddPart gives an upload a part that was written under an id of [FS.Reserve].
func (o *Objects) AddPart(ctx context.Context, req *clusterpb.AddPartRequest) error {
	req.Operation = operationID()
	return change(ctx, o.objects("upload", req.GetPath()).AddPart, req)
}

// ListParts describes an upload, and lists its parts.
func (o *Objects) ListParts(ctx context.Context, req *clusterpb.ListPartsRequest) (*clusterpb.PartPage, error) {
	return o.objects("upload", req.GetPath()).ListParts(ctx, req)
}

// AbortMultipart removes an upload and frees its parts.
func (o *Objects) AbortMultipart(ctx context.Context, req *clusterpb.AbortMultipartRequest) error {
	req.Operation = operationID()
	return change(ctx, o.objects("upload", req.GetPath()).AbortMultipart, req)
}

// ListMultiparts lists the uploads below a directory that the caller may use.
func (o *Objects) ListMultiparts(ctx context.Context, req *clusterpb.ListMultipartsRequest) (*clusterpb.MultipartPage, error) {
	return o.objects("list", req.GetPath()).ListMultiparts(ctx, req)
}

// Upload is a multipart upload that is under way.
type Upload struct {
	Path, Owner string
	Bytes       int64         // of its parts
	Idle        time.Duration // since the last of them
}

// Uploads lists the caller's multipart uploads; a superuser gets all.
func (o *Objects) Uploads(ctx context.Context) (all []Upload, err error) {
	for req := (&clusterpb.ListMultipartsRequest{Path: "/", Limit: 1000, Sizes: true}); ; {
		page, err := o.ListMultiparts(ctx, req)
		for _, u := range page.GetUploads() {
			all = append(all, Upload{u.GetPath(), u.GetOwner(), u.GetBytes(), time.Duration(u.GetIdleMs()) * time.Millisecond})
			req.AfterKey, req.AfterUpload = strings.TrimPrefix(u.GetPath(), "/"), u.GetId()
		}
		if err != nil || !page.GetTruncated() {
			return all, err
		}
	}
}
