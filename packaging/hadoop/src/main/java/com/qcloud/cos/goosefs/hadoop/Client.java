package com.qcloud.cos.goosefs.hadoop;

import com.google.common.collect.MapMaker;
import com.google.common.util.concurrent.ThreadFactoryBuilder;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** What a file system and its streams share. It connects when the first call is made. */
final class Client implements AutoCloseable {
  private static final int THREADS = 32;
  private static final Map<Object, Client> SHARED = new ConcurrentHashMap<>();

  final Settings settings;
  final Namespace namespace;
  final Workers workers;
  final IdleBlocks idleBlocks = new IdleBlocks();
  /** The last stream for each path whose file has no name yet. One that is never closed is not kept. */
  final Map<String, FileOutput> unnamed = new MapMaker().weakValues().makeMap();
  /** For the ranges of vectored reads. */
  final ExecutorService readers = pool("goosefs-read-%d");
  /** For blocks that go to workers while the next is written. */
  final ExecutorService uploaders = pool("goosefs-write-%d");
  private final Masters masters;

  Client(Settings settings) {
    this.settings = settings;
    masters = new Masters(settings);
    namespace = new Namespace(masters, settings);
    workers = new Workers(masters, settings);
  }

  /** One for all equal settings, which lasts as long as the process. Programs make a FileContext for each task, and cannot close it. */
  static Client shared(Settings settings) {
    return SHARED.computeIfAbsent(settings.identity(), key -> new Client(settings));
  }

  /** Its threads end when they are idle, so it is never shut down. After {@link #close} its tasks fail like any call. */
  private static ExecutorService pool(String names) {
    ThreadPoolExecutor pool = new ThreadPoolExecutor(THREADS, THREADS, 10, TimeUnit.SECONDS, new LinkedBlockingQueue<>(),
        new ThreadFactoryBuilder().setDaemon(true).setNameFormat(names).build());
    pool.allowCoreThreadTimeOut(true);
    return pool;
  }

  @Override
  public void close() {
    workers.close();
    masters.close();
  }
}
