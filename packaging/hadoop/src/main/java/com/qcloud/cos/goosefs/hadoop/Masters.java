package com.qcloud.cos.goosefs.hadoop;

import com.google.common.net.HostAndPort;
import goosefs.cluster.v1.ClusterOuterClass.ClusterStatus;
import goosefs.cluster.v1.ClusterOuterClass.Master;
import goosefs.cluster.v1.ClusterOuterClass.StatusRequest;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.netty.shaded.io.netty.handler.codec.http2.Http2Exception;
import java.io.IOException;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Deque;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import javax.net.ssl.SSLException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Finds the leader, and repeats a call until a leader has answered it. So each request must be harmless when it is repeated. */
final class Masters implements AutoCloseable {
  private static final Logger LOG = LoggerFactory.getLogger(Masters.class);
  /** While a master is silent for longer, the others are asked whether it still leads. */
  private static final long SUSPECT_MS = 2000;
  /** How long a call goes on while TLS fails with every master, or no address is that of a master. */
  private static final long BARRED_MS = 2000;
  private static final long MEMBERS_KEPT_MS = 30_000;
  private static final long STATUS_MS = 5000;

  private final Settings settings;
  private final Servers servers;
  private final Metadata headers = new Metadata();

  /** What the master at an address calls itself, which is how the others name it. */
  private final Map<HostAndPort, String> names = new ConcurrentHashMap<>();
  private volatile HostAndPort leader;
  private volatile List<HostAndPort> members = Collections.emptyList();
  private volatile Deadline membersKept = new Deadline(0);

  Masters(Settings settings) {
    this.settings = settings;
    servers = new Servers(Tls.Role.MASTER, settings);
    leader = settings.masters.get(0);
    headers.put(Server.header("goosefs-client"), UUID.randomUUID().toString()); // its changes reach the store in their order
    headers.put(Server.header("goosefs-default-write-type"), settings.writeType.name());
  }

  /** Makes a call that has one answer. */
  <Q, A> A ask(MethodDescriptor<Q, A> method, Q request) throws IOException {
    return askAll(method, request, settings.leaderWaitMs).get(0);
  }

  /** Makes a call and gives all its answers. They are those of one try. */
  <Q, A> List<A> askAll(MethodDescriptor<Q, A> method, Q request, long leaderWaitMs) throws IOException {
    return askAll(method, request, new Metadata(), leaderWaitMs);
  }

  /** The same with further headers. */
  <Q, A> List<A> askAll(MethodDescriptor<Q, A> method, Q request, Metadata more, long leaderWaitMs) throws IOException {
    more.merge(headers);
    Deadline deadline = new Deadline(leaderWaitMs);
    Deadline barred = new Deadline(BARRED_MS);
    while (true) {
      Deque<HostAndPort> waiting = new ArrayDeque<>(known());
      Set<HostAndPort> asked = new HashSet<>();
      List<String> reasons = new ArrayList<>();
      boolean onlyTls = true;
      boolean onlyOtherPorts = true;
      for (HostAndPort address; (address = waiting.poll()) != null; ) {
        if (!asked.add(address)) {
          continue;
        }
        try {
          List<A> answers = askOne(servers.at(address), method, request, more);
          leader = address;
          return answers;
        } catch (CallException e) {
          if (!e.is(CallException.UNREACHED, CallException.NOT_LEADER, CallException.OTHER_PORT)) {
            leader = address;
            throw e;
          }
          if (!e.leader.isEmpty()) {
            waiting.addFirst(HostAndPort.fromString(e.leader));
          }
          onlyTls &= e.causedBy(SSLException.class);
          onlyOtherPorts &= e.is(CallException.OTHER_PORT);
          reasons.add(address + ": " + e.getMessage());
        }
      }
      if (onlyTls && barred.passed()) {
        throw new IOException("no TLS connection to a master with the certificates in " + settings.tlsFolder + ": " + String.join("; ", reasons));
      }
      if (deadline.passed() || onlyOtherPorts && barred.passed()) {
        throw new IOException("cannot reach a leading master: " + String.join("; ", reasons));
      }
      deadline.pause();
    }
  }

  /** Asks one master. It waits for as long as that master refuses for a limit, or is silent and no other leads. */
  private <Q, A> List<A> askOne(Server master, MethodDescriptor<Q, A> method, Q request, Metadata all) throws IOException {
    for (Deadline pauses = new Deadline(0); ; pauses.pause()) {
      try {
        learnMembers(master);
        try (Call<Q, A> call = master.call(method, request, all).finish()) {
          return answers(master, call);
        }
      } catch (CallException e) {
        if (!e.is(CallException.LIMITED)) {
          throw e;
        }
      }
    }
  }

  private <A> List<A> answers(Server master, Call<?, A> call) throws IOException {
    List<A> answers = new ArrayList<>();
    while (true) {
      while (!call.awaitNext(SUSPECT_MS)) {
        checkStillLeads(master.address);
      }
      A answer = call.next(0);
      if (answer == null) {
        return answers;
      }
      answers.add(answer);
    }
  }

  /** Fails if another master knows of another leader. */
  private void checkStillLeads(HostAndPort silent) throws IOException {
    String own = names.get(silent);
    for (HostAndPort other : known()) {
      if (other.equals(silent) || other.toString().equals(own)) {
        continue;
      }
      String leads;
      try {
        leads = servers.at(other).ask(Methods.STATUS, StatusRequest.getDefaultInstance(), SUSPECT_MS).getLeader();
      } catch (CallException e) {
        LOG.debug("cannot ask {} which master leads", other, e);
        continue;
      }
      if (!leads.isEmpty() && !leads.equals(own) && !leads.equals(silent.toString())) {
        throw CallException.unreached("it stopped responding, and " + leads + " leads now", null);
      }
    }
  }

  /** An address such as gfs://host:9200 names one master. The others must be known before that one dies. */
  private void learnMembers(Server master) throws IOException {
    if (!membersKept.passed() && names.containsKey(master.address)) {
      return;
    }
    ClusterStatus status;
    try {
      status = master.ask(Methods.STATUS, StatusRequest.getDefaultInstance(), STATUS_MS);
    } catch (CallException e) {
      throw e.is("ENOTSUP") || e.causedBy(Http2Exception.class) ? CallException.otherPort() : e;
    }
    List<HostAndPort> told = new ArrayList<>();
    for (Master member : status.getMastersList()) {
      if (!member.getAddress().isEmpty()) {
        told.add(HostAndPort.fromString(member.getAddress()));
      }
    }
    names.put(master.address, status.getAnsweredBy());
    if (!told.isEmpty()) {
      members = told;
      membersKept = new Deadline(MEMBERS_KEPT_MS);
    }
  }

  /** The last leader first. */
  private Set<HostAndPort> known() {
    Set<HostAndPort> all = new LinkedHashSet<>();
    all.add(leader);
    all.addAll(settings.masters);
    all.addAll(members);
    return all;
  }

  @Override
  public void close() {
    servers.close();
  }
}
