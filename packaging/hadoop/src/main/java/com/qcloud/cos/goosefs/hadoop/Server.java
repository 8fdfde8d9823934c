package com.qcloud.cos.goosefs.hadoop;

import com.google.common.net.HostAndPort;
import com.google.protobuf.ByteString;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.FileInfo;
import com.qcloud.cos.goosefs.grpc.sasl.SaslServer.ChannelAuthenticationScheme;
import com.qcloud.cos.goosefs.grpc.sasl.SaslServer.SaslMessage;
import com.qcloud.cos.goosefs.grpc.sasl.SaslServer.SaslMessageType;
import com.qcloud.cos.goosefs.hadoop.Settings.TlsMode;
import io.grpc.CallOptions;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.netty.shaded.io.grpc.netty.NettyChannelBuilder;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.security.cert.CertificateException;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import java.util.function.UnaryOperator;
import javax.net.ssl.SSLHandshakeException;

/**
 * A master or a worker, and the connection to it. A session lasts as long as its connection, so both are made anew together: with a new
 * lookup of the name, and the certificates that the folder has by then.
 */
final class Server implements AutoCloseable {
  private static final long CONNECT_MS = 10_000;
  /** How long a failure to connect is the answer for all: those that waited for it do not wait again, one after the other. */
  private static final long FAILURE_KEPT_MS = 20;

  final HostAndPort address;
  private final Settings settings;
  private final Tls.Role role;

  // The monitor guards these, and is held while a connection is made.
  private Session session;
  private CallException failure;
  private Deadline failureKept = new Deadline(0);
  private boolean closed;

  private static final class Session {
    final String id = UUID.randomUUID().toString();
    final ManagedChannel channel;
    final Call<SaslMessage, SaslMessage> stream;
    volatile boolean forgotten;

    Session(ManagedChannel channel) {
      this.channel = channel;
      stream = new Call<>(channel.newCall(Methods.AUTHENTICATE, CallOptions.DEFAULT), new Metadata(), UnaryOperator.identity());
    }

    /** A server that does not know the session has done nothing. The same call is in order in a new one. */
    CallException explain(CallException e) {
      if (!e.is("ENOKEY")) {
        return e;
      }
      forgotten = true;
      return CallException.unreached(e.getMessage(), null);
    }
  }

  Server(HostAndPort address, Tls.Role role, Settings settings) {
    this.address = address;
    this.role = role;
    this.settings = settings;
  }

  static Metadata.Key<String> header(String name) {
    return Metadata.Key.of(name, Metadata.ASCII_STRING_MARSHALLER);
  }

  /** The headers of a call that uses the ids of a file. Servers of another cluster refuse it. */
  static Metadata pinnedTo(FileInfo file) {
    Metadata headers = new Metadata();
    if (!file.getClusterId().isEmpty()) {
      headers.put(header("goosefs-history"), file.getClusterId());
    }
    return headers;
  }

  /** Starts a call with its first message. */
  <Q, A> Call<Q, A> call(MethodDescriptor<Q, A> method, Q first, Metadata more) throws IOException {
    if (Thread.currentThread().isInterrupted()) {
      throw Deadline.interrupted(); // before a change is sent whose answer would not be waited for
    }
    Session s = session();
    Metadata headers = new Metadata();
    headers.merge(more);
    headers.put(header("channel-id"), s.id);
    return new Call<>(s.channel.newCall(method, CallOptions.DEFAULT), headers, s::explain).begin(first);
  }

  /** Makes a call that has one answer. */
  <Q, A> A ask(MethodDescriptor<Q, A> method, Q request, long patienceMs) throws IOException {
    return ask(method, request, new Metadata(), patienceMs);
  }

  <Q, A> A ask(MethodDescriptor<Q, A> method, Q request, Metadata more, long patienceMs) throws IOException {
    try (Call<Q, A> call = call(method, request, more).finish()) {
      return call.answer(patienceMs);
    }
  }

  private synchronized Session session() throws IOException {
    if (closed) {
      throw new IOException("Filesystem closed");
    }
    if (session != null && !session.forgotten && !session.stream.ended()) {
      return session;
    }
    if (session != null) {
      session.stream.close();
      session.channel.shutdown(); // calls that run go on
      session = null;
    }
    if (!failureKept.passed()) {
      throw failure;
    }
    try {
      session = connect();
      return session;
    } catch (CallException e) {
      failure = e;
      failureKept = new Deadline(FAILURE_KEPT_MS);
      throw e;
    }
  }

  private Session connect() throws IOException {
    try {
      return logIn(dial(settings.tlsMode != TlsMode.OFF));
    } catch (CallException e) {
      boolean hasTls = !e.is(CallException.UNREACHED) || e.causedBy(SSLHandshakeException.class) || e.causedBy(CertificateException.class);
      if (settings.tlsMode != TlsMode.OPTIONAL || hasTls) {
        throw e;
      }
      return logIn(dial(false));
    }
  }

  private ManagedChannel dial(boolean tls) throws IOException {
    InetSocketAddress to = new InetSocketAddress(settings.hosts.getOrDefault(address.getHost(), address.getHost()), address.getPort());
    if (to.isUnresolved()) {
      throw CallException.unreached("no such host " + address.getHost(), null);
    }
    NettyChannelBuilder builder = NettyChannelBuilder.forAddress(to)
        .overrideAuthority("goosefs") // certificates name no host
        .directExecutor()
        .disableRetry()
        .flowControlWindow(8 << 20)
        .maxInboundMessageSize(80 << 20)
        .maxInboundMetadataSize(16 << 10)
        .keepAliveTime(10, TimeUnit.SECONDS)
        .keepAliveTimeout(10, TimeUnit.SECONDS);
    return (tls ? builder.sslContext(Tls.context(settings.tlsFolder, role)) : builder.usePlaintext()).build();
  }

  /** SASL's mechanism PLAIN. Servers answer it whatever their goosefs.security.authentication.type is. */
  private Session logIn(ManagedChannel channel) throws IOException {
    try {
      Session s = new Session(channel);
      s.stream.begin(SaslMessage.newBuilder()
          .setMessageType(SaslMessageType.CHALLENGE)
          .setAuthenticationScheme(ChannelAuthenticationScheme.SIMPLE)
          .setMessage(ByteString.copyFromUtf8(settings.impersonated + "\0" + settings.user + "\0noPassword"))
          .setClientId(s.id)
          .setChannelRef("hadoop-" + s.id.substring(0, 8))
          .build());
      s.stream.answer(CONNECT_MS);
      return s;
    } catch (IOException e) {
      channel.shutdownNow();
      throw e;
    }
  }

  @Override
  public synchronized void close() {
    closed = true;
    if (session != null) {
      session.channel.shutdownNow();
    }
  }
}
