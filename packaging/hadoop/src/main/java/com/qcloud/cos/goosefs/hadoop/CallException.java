package com.qcloud.cos.goosefs.hadoop;

import com.google.common.base.Throwables;
import com.google.protobuf.InvalidProtocolBufferException;
import goosefs.cluster.details.StatusDetails;
import io.grpc.Metadata;
import io.grpc.Status;
import java.io.FileNotFoundException;
import java.io.IOException;
import java.util.Arrays;
import org.apache.hadoop.fs.FileAlreadyExistsException;
import org.apache.hadoop.fs.ParentNotDirectoryException;
import org.apache.hadoop.fs.PathIsNotEmptyDirectoryException;
import org.apache.hadoop.security.AccessControlException;

/** How a call failed: by a server's answer, as internal/wire/status.go writes it, or because no server answered. */
final class CallException extends IOException {
  private static final long serialVersionUID = 1;
  private static final Metadata.Key<byte[]> DETAILS = Metadata.Key.of("grpc-status-details-bin", Metadata.BINARY_BYTE_MARSHALLER);

  /** The reason of a failure without an answer. The call may have happened. */
  static final String UNREACHED = "UNREACHED";
  /** The reason that a master gives if it does not lead. */
  static final String NOT_LEADER = "NOT_LEADER";
  /** The reason of a refusal for a limit. Nothing was done, and the same call is in order later. */
  static final String LIMITED = "LIMITED";
  /** The reason if what answers at a master's address speaks another protocol, or lacks the masters' calls. */
  static final String OTHER_PORT = "OTHER_PORT";

  /** The reason if the server belongs to another cluster than the ids in the call. See {@link Server#pinnedTo}. */
  static final String OTHER_HISTORY = "OTHER_HISTORY";

  /** One of the five above, or the name of an errno. */
  private final String reason;
  /** The leader that a standby names, as host:port; otherwise empty. */
  final String leader;

  private CallException(String reason, String leader, String message, Throwable cause) {
    super(message, cause);
    this.reason = reason;
    this.leader = leader;
  }

  static CallException unreached(String message, Throwable cause) {
    return new CallException(UNREACHED, "", message, cause);
  }

  static CallException otherPort() {
    return new CallException(OTHER_PORT, "", "this is not the RPC port of a master, which is 9200 by default", null);
  }

  static CallException of(Status status, Metadata trailers) {
    String reason = reasonOf(status.getCode());
    String leader = "";
    boolean limited = false;
    byte[] details = trailers.get(DETAILS);
    try {
      for (StatusDetails.Detail detail : StatusDetails.Status.parseFrom(details == null ? new byte[0] : details).getDetailsList()) {
        limited |= detail.getTypeUrl().endsWith("/google.rpc.RetryInfo");
        if (detail.getTypeUrl().endsWith("/google.rpc.ErrorInfo")) {
          StatusDetails.ErrorInfo info = StatusDetails.ErrorInfo.parseFrom(detail.getValue());
          reason = info.containsMetadata("history") ? OTHER_HISTORY : info.getReason();
          leader = info.getMetadataOrDefault("leader", "");
        }
      }
    } catch (InvalidProtocolBufferException e) {
      reason = "EIO";
    }
    if (status.getCause() != null && details == null) { // made on this side, by the transport
      return unreached(String.valueOf(Throwables.getRootCause(status.getCause())), status.getCause());
    }
    String message = status.getDescription() == null ? status.getCode().name() : status.getDescription();
    return new CallException(limited ? LIMITED : reason, leader, message, null);
  }

  /** What a code means if no detail comes with it. */
  private static String reasonOf(Status.Code code) {
    switch (code) {
      case UNAVAILABLE: case ABORTED: case CANCELLED: case INTERNAL: case UNKNOWN: return UNREACHED;
      case UNAUTHENTICATED: return "ENOKEY";
      case PERMISSION_DENIED: return "EACCES";
      case UNIMPLEMENTED: return "ENOTSUP";
      default: return "EIO";
    }
  }

  boolean is(String... reasons) {
    return Arrays.asList(reasons).contains(reason);
  }

  boolean causedBy(Class<? extends Throwable> kind) {
    return Throwables.getCausalChain(this).stream().anyMatch(kind::isInstance);
  }

  /** The exception that Hadoop's callers expect of a call about a path. */
  IOException forHadoop(Object path) {
    String text = path + ": " + getMessage();
    switch (reason) {
      case "ENOENT": return new FileNotFoundException(text);
      case "EEXIST": case "EISDIR": return new FileAlreadyExistsException(text);
      case "ENOTDIR": return new ParentNotDirectoryException(text);
      case "ENOTEMPTY": return new PathIsNotEmptyDirectoryException(path.toString());
      case "EACCES": case "EPERM": case "EROFS": case "ENOKEY": return new AccessControlException(text);
      default: return new IOException(text, getCause());
    }
  }
}
