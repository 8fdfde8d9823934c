package com.qcloud.cos.goosefs.hadoop;

import com.google.common.util.concurrent.ThreadFactoryBuilder;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** Local blocks that stay open for a moment after their stream was closed. Readers of Parquet and ORC open a file twice: footer, then data. */
final class IdleBlocks {
  private static final long SWEEP_MS = 250;
  private static final int MOST = 64;

  private final ScheduledThreadPoolExecutor timer =
      new ScheduledThreadPoolExecutor(0, new ThreadFactoryBuilder().setDaemon(true).setNameFormat("goosefs-idle-blocks").build());

  // The monitor guards these. By the block's id: those that came since the last sweep, and those that the next one closes.
  private Map<Long, LocalBlock> recent = new HashMap<>();
  private Map<Long, LocalBlock> old = new HashMap<>();
  private boolean sweeping;

  IdleBlocks() {
    timer.setKeepAliveTime(10, TimeUnit.SECONDS);
  }

  synchronized void put(long id, LocalBlock block) {
    if (recent.size() >= MOST || recent.putIfAbsent(id, block) != null) {
      block.close();
    } else if (!sweeping) {
      sweeping = true;
      timer.schedule(this::sweep, SWEEP_MS, TimeUnit.MILLISECONDS);
    }
  }

  /** Null if there is none that can still be read. */
  LocalBlock take(long id) {
    LocalBlock block;
    synchronized (this) {
      block = recent.containsKey(id) ? recent.remove(id) : old.remove(id);
    }
    if (block == null || block.isIntact()) {
      return block;
    }
    block.close();
    return null;
  }

  private synchronized void sweep() {
    old.values().forEach(LocalBlock::close);
    old = recent;
    recent = new HashMap<>();
    sweeping = !old.isEmpty();
    if (sweeping) {
      timer.schedule(this::sweep, SWEEP_MS, TimeUnit.MILLISECONDS);
    }
  }
}
