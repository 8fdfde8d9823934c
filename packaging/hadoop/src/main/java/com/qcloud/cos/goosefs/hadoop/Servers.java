package com.qcloud.cos.goosefs.hadoop;

import com.google.common.net.HostAndPort;
import java.io.IOException;
import java.util.HashMap;
import java.util.Map;

/** The servers of one role that a client has talked to. */
final class Servers implements AutoCloseable {
  private final Tls.Role role;
  private final Settings settings;
  private final Map<HostAndPort, Server> known = new HashMap<>();
  private boolean closed;

  Servers(Tls.Role role, Settings settings) {
    this.role = role;
    this.settings = settings;
  }

  synchronized Server at(HostAndPort address) throws IOException {
    if (closed) {
      throw new IOException("Filesystem closed");
    }
    return known.computeIfAbsent(address, a -> new Server(a, role, settings));
  }

  @Override
  public synchronized void close() {
    closed = true;
    known.values().forEach(Server::close);
  }
}
