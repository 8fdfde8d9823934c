package com.qcloud.cos.goosefs.hadoop;

import com.google.protobuf.MessageLite;
import com.qcloud.cos.goosefs.grpc.block.BlockWorkerOuterClass.*;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.*;
import com.qcloud.cos.goosefs.grpc.sasl.SaslServer.SaslMessage;
import goosefs.cluster.v1.ClusterOuterClass.*;
import goosefs.cluster.v1.FilesOuterClass.*;
import goosefs.cluster.v1.WritesOuterClass.*;
import io.grpc.MethodDescriptor;
import io.grpc.protobuf.lite.ProtoLiteUtils;

/** The calls that this client makes. */
final class Methods {
  private static final String FILES = "com.qcloud.cos.goosefs.grpc.file.FileSystemMasterClientService/";
  private static final String BLOCKS = "com.qcloud.cos.goosefs.grpc.block.BlockWorker/";
  private static final String CLUSTER = "goosefs.cluster.v1.Cluster/";
  private static final String WRITES = "goosefs.cluster.v1.Writes/";
  private static final String NUMBERS = "goosefs.cluster.v1.Files/";

  static final MethodDescriptor<SaslMessage, SaslMessage> AUTHENTICATE = stream(
      "com.qcloud.cos.goosefs.grpc.sasl.SaslAuthenticationService/authenticate", SaslMessage.getDefaultInstance(), SaslMessage.getDefaultInstance());

  static final MethodDescriptor<StatusRequest, ClusterStatus> STATUS =
      method(CLUSTER + "Status", StatusRequest.getDefaultInstance(), ClusterStatus.getDefaultInstance());
  static final MethodDescriptor<ListWorkersRequest, WorkerList> LIST_WORKERS =
      method(CLUSTER + "ListWorkers", ListWorkersRequest.getDefaultInstance(), WorkerList.getDefaultInstance());

  static final MethodDescriptor<GetStatusPRequest, GetStatusPResponse> GET_STATUS =
      method(FILES + "GetStatus", GetStatusPRequest.getDefaultInstance(), GetStatusPResponse.getDefaultInstance());
  static final MethodDescriptor<ListStatusPRequest, ListStatusPResponse> LIST_STATUS =
      method(FILES + "ListStatus", ListStatusPRequest.getDefaultInstance(), ListStatusPResponse.getDefaultInstance());
  static final MethodDescriptor<CreateDirectoryPRequest, CreateDirectoryPResponse> CREATE_DIRECTORY =
      method(FILES + "CreateDirectory", CreateDirectoryPRequest.getDefaultInstance(), CreateDirectoryPResponse.getDefaultInstance());
  static final MethodDescriptor<RenamePRequest, RenamePResponse> RENAME =
      method(FILES + "Rename", RenamePRequest.getDefaultInstance(), RenamePResponse.getDefaultInstance());
  static final MethodDescriptor<DeletePRequest, DeletePResponse> REMOVE =
      method(FILES + "Remove", DeletePRequest.getDefaultInstance(), DeletePResponse.getDefaultInstance());
  static final MethodDescriptor<SetAttributePRequest, SetAttributePResponse> SET_ATTRIBUTE =
      method(FILES + "SetAttribute", SetAttributePRequest.getDefaultInstance(), SetAttributePResponse.getDefaultInstance());
  static final MethodDescriptor<CheckAccessPRequest, CheckAccessPResponse> CHECK_ACCESS =
      method(FILES + "CheckAccess", CheckAccessPRequest.getDefaultInstance(), CheckAccessPResponse.getDefaultInstance());
  static final MethodDescriptor<GetMountTablePRequest, GetMountTablePResponse> GET_MOUNT_TABLE =
      method(FILES + "GetMountTable", GetMountTablePRequest.getDefaultInstance(), GetMountTablePResponse.getDefaultInstance());
  static final MethodDescriptor<RemoveBlocksPRequest, RemoveBlocksPResponse> REMOVE_BLOCKS =
      method(FILES + "RemoveBlocks", RemoveBlocksPRequest.getDefaultInstance(), RemoveBlocksPResponse.getDefaultInstance());

  static final MethodDescriptor<ReserveRequest, ReservedIDs> RESERVE =
      method(WRITES + "Reserve", ReserveRequest.getDefaultInstance(), ReservedIDs.getDefaultInstance());
  static final MethodDescriptor<PublishRequest, PublishedFile> PUBLISH =
      method(WRITES + "Publish", PublishRequest.getDefaultInstance(), PublishedFile.getDefaultInstance());
  static final MethodDescriptor<PublishRequest, PublishedFile> PUBLISH_CONTENT =
      method(WRITES + "PublishContent", PublishRequest.getDefaultInstance(), PublishedFile.getDefaultInstance());
  static final MethodDescriptor<FindRequest, FoundFile> FIND =
      method(NUMBERS + "Find", FindRequest.getDefaultInstance(), FoundFile.getDefaultInstance());
  static final MethodDescriptor<PatchRequest, PatchedFile> PATCH =
      method(NUMBERS + "Patch", PatchRequest.getDefaultInstance(), PatchedFile.getDefaultInstance());

  static final MethodDescriptor<ReadRequest, ReadResponse> READ_BLOCK =
      method(BLOCKS + "ReadBlock", ReadRequest.getDefaultInstance(), ReadResponse.getDefaultInstance());
  static final MethodDescriptor<WriteRequest, WriteResponse> WRITE_BLOCK =
      stream(BLOCKS + "WriteBlock", WriteRequest.getDefaultInstance(), WriteResponse.getDefaultInstance());
  static final MethodDescriptor<OpenLocalBlockRequest, OpenLocalBlockResponse> OPEN_LOCAL_BLOCK =
      stream(BLOCKS + "OpenLocalBlock", OpenLocalBlockRequest.getDefaultInstance(), OpenLocalBlockResponse.getDefaultInstance());
  static final MethodDescriptor<CheckBlocksRequest, CheckBlocksResponse> CHECK_BLOCKS =
      method(BLOCKS + "CheckBlocks", CheckBlocksRequest.getDefaultInstance(), CheckBlocksResponse.getDefaultInstance());

  private Methods() {}

  /** A call with one request, which goes out in one write with its headers and its end. */
  private static <Q extends MessageLite, A extends MessageLite> MethodDescriptor<Q, A> method(String name, Q request, A answer) {
    return MethodDescriptor.newBuilder(ProtoLiteUtils.marshaller(request), ProtoLiteUtils.marshaller(answer))
        .setType(MethodDescriptor.MethodType.SERVER_STREAMING).setFullMethodName(name).build();
  }

  /** A call that this side keeps open. */
  private static <Q extends MessageLite, A extends MessageLite> MethodDescriptor<Q, A> stream(String name, Q request, A answer) {
    return method(name, request, answer).toBuilder().setType(MethodDescriptor.MethodType.BIDI_STREAMING).build();
  }
}
