package com.qcloud.cos.goosefs.hadoop;

import com.google.common.net.HostAndPort;
import com.qcloud.cos.goosefs.grpc.Common.BlockLocation;
import com.qcloud.cos.goosefs.grpc.Common.LocalityTier;
import com.qcloud.cos.goosefs.grpc.Common.WorkerNetAddress;
import com.qcloud.cos.goosefs.grpc.file.FileSystemMaster.FileInfo;
import java.util.ArrayList;
import java.util.List;

/** A block of one version of a file, and the workers that the leader named for it. */
final class Block {
  /** The bits of a block's id that hold its index. The others are those of the file's id. */
  private static final long INDEX_MASK = (1 << 24) - 1;

  final FileInfo file;
  final long id;
  /** In the file. */
  final long start;
  final long end;
  /** The workers to ask for it: those that hold it, then its owner. */
  final List<HostAndPort> sources = new ArrayList<>();
  /** The workers that hold bytes of it. That includes near copies, which only readers on their hosts use. */
  final List<HostAndPort> holders = new ArrayList<>();

  /** The block that has the byte at a position. */
  Block(FileInfo file, long position) {
    this.file = file;
    long size = file.getBlockSizeBytes() > 0 ? file.getBlockSizeBytes() : file.getLength();
    long index = position / size;
    id = id(file.getFileId(), index);
    start = index * size;
    end = Math.min(start + size, file.getLength());
    if (index >= file.getFileBlockInfosCount()) {
      return; // the masters do not list the blocks of very long files
    }
    for (BlockLocation location : file.getFileBlockInfos((int) index).getBlockInfo().getLocationsList()) {
      WorkerNetAddress worker = location.getWorkerAddress();
      HostAndPort address = HostAndPort.fromParts(worker.getHost(), worker.getRpcPort());
      if (hasTier(worker, "medium")) {
        holders.add(address);
      }
      if (!hasTier(worker, "goosefs.near")) {
        sources.add(address);
      }
    }
  }

  static long id(long file, long index) {
    return file & ~INDEX_MASK | index;
  }

  boolean has(long position) {
    return start <= position && position < end;
  }

  private static boolean hasTier(WorkerNetAddress worker, String name) {
    for (LocalityTier tier : worker.getTieredIdentity().getTiersList()) {
      if (tier.getTierName().equals(name)) {
        return true;
      }
    }
    return false;
  }
}
