package com.qcloud.cos.goosefs.hadoop;

import com.google.common.net.HostAndPort;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.FileInfo;
import goosefs.cluster.v1.ClusterOuterClass.ListWorkersRequest;
import goosefs.cluster.v1.ClusterOuterClass.WorkerStatus;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** The workers that live, which of them are on this host, and which failed lately. */
final class Workers implements AutoCloseable {
  private static final Logger LOG = LoggerFactory.getLogger(Workers.class);
  /** How long a worker that was not reached is asked last. */
  private static final long FAILED_MS = 5000;
  /** How long the files of a worker are not tried after one could not be opened. */
  private static final long UNREADABLE_MS = 30_000;

  private final Masters masters;
  private final Settings settings;
  private final Servers servers;
  private final Map<HostAndPort, Deadline> failed = new ConcurrentHashMap<>();
  private final Map<HostAndPort, Deadline> unreadable = new ConcurrentHashMap<>();

  private volatile Map<HostAndPort, WorkerStatus> live = Collections.emptyMap();
  private volatile Deadline liveKept = new Deadline(0);
  private volatile Deadline shortListKept = new Deadline(0);

  Workers(Masters masters, Settings settings) {
    this.masters = masters;
    this.settings = settings;
    servers = new Servers(Tls.Role.WORKER, settings);
  }

  Server at(HostAndPort address) throws IOException {
    return servers.at(address);
  }

  /** While no master leads, the last list has to do. */
  Map<HostAndPort, WorkerStatus> live() throws IOException {
    if (!liveKept.passed()) {
      return live;
    }
    try {
      Map<HostAndPort, WorkerStatus> found = new LinkedHashMap<>();
      long leaderWaitMs = live.isEmpty() ? settings.leaderWaitMs : 0;
      for (WorkerStatus w : masters.askAll(Methods.LIST_WORKERS, ListWorkersRequest.getDefaultInstance(), leaderWaitMs).get(0).getWorkersList()) {
        if (w.getLive()) {
          found.put(HostAndPort.fromParts(w.getHost(), w.getRpcPort()), w);
        }
      }
      live = found;
      liveKept = new Deadline(settings.workerListMs);
    } catch (IOException e) {
      if (live.isEmpty() || e instanceof InterruptedIOException) {
        throw e;
      }
      LOG.debug("cannot list the workers", e);
      liveKept = new Deadline(1000);
    }
    return live;
  }

  /** A list with fewer hosts than are wanted is believed only for a short time. */
  Map<HostAndPort, WorkerStatus> live(int wantedHosts) throws IOException {
    if (shortListKept.passed() && live().keySet().stream().map(HostAndPort::getHost).distinct().count() < wantedHosts) {
      shortListKept = new Deadline(FAILED_MS);
      expire();
    }
    return live();
  }

  /** The same workers, with those on this host at the start. */
  List<HostAndPort> localFirst(Collection<HostAndPort> workers) throws IOException {
    List<HostAndPort> first = new ArrayList<>();
    List<HostAndPort> last = new ArrayList<>();
    for (HostAndPort worker : workers) {
      (isLocal(worker) ? first : last).add(worker);
    }
    first.addAll(last);
    return first;
  }

  /** Has the masters asked again: a worker may have come or gone. */
  void expire() {
    liveKept = new Deadline(0);
  }

  /** The same workers, with those that failed lately at the end. */
  List<HostAndPort> failedLast(Collection<HostAndPort> workers) {
    List<HostAndPort> first = new ArrayList<>();
    List<HostAndPort> last = new ArrayList<>();
    workers.forEach(w -> (failedLately(w) ? last : first).add(w));
    first.addAll(last);
    return first;
  }

  boolean failedLately(HostAndPort worker) {
    return isMarked(failed, worker);
  }

  /** Fails if a worker has refused the ids of a file as those of another cluster, and the leader does too. Otherwise the worker is behind. */
  void checkHistory(FileInfo file, CallException refusal) throws IOException {
    if (!refusal.is(CallException.OTHER_HISTORY)) {
      return;
    }
    try {
      masters.askAll(Methods.LIST_WORKERS, ListWorkersRequest.getDefaultInstance(), Server.pinnedTo(file), 0);
    } catch (IOException e) {
      if (e instanceof InterruptedIOException || e instanceof CallException && ((CallException) e).is(CallException.OTHER_HISTORY)) {
        throw e;
      }
      LOG.debug("cannot ask the leader for its cluster", e);
    }
  }

  void noteFailure(HostAndPort worker, CallException e) {
    LOG.debug("the worker {} failed: {}", worker, e.getMessage());
    if (e.is(CallException.UNREACHED, CallException.OTHER_HISTORY)) {
      failed.put(worker, new Deadline(FAILED_MS));
    }
  }

  boolean isLocal(HostAndPort worker) throws IOException {
    WorkerStatus status = live().get(worker);
    return status != null && !settings.node.isEmpty() && status.getNode().equals(settings.node);
  }

  /** Says whether it is worth trying to read the files of a worker directly. */
  boolean mayReadDisk(HostAndPort worker) throws IOException {
    return settings.shortCircuit && !failedLately(worker) && !isMarked(unreadable, worker) && isLocal(worker);
  }

  void noteUnreadable(HostAndPort worker, IOException e) {
    LOG.debug("cannot read the files of the worker {} directly: {}", worker, e.toString());
    unreadable.put(worker, new Deadline(UNREADABLE_MS));
  }

  private static boolean isMarked(Map<HostAndPort, Deadline> marks, HostAndPort worker) {
    Deadline until = marks.get(worker);
    return until != null && !until.passed();
  }

  @Override
  public void close() {
    servers.close();
  }
}
