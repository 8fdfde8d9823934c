import static org.junit.Assert.*;

import java.io.File;
import java.io.FileNotFoundException;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.io.OutputStream;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Paths;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import org.apache.hadoop.fs.*;
import org.junit.Test;

/** Reading and writing, also beside a second actor. */
public class Streams extends Harness {
  @Test
  public void everyLengthArrivesInTheStore() throws IOException {
    FileSystem fs = connect();
    for (int length : new int[] {0, 1, 64 << 10, (64 << 10) + 1, 1 << 20, BLOCK - 1, BLOCK, 2 * BLOCK + 1}) {
      write(fs, path("f"), bytes(length));
      assertArrayEquals(bytes(length), Files.readAllBytes(stored(path("f"))));
      assertArrayEquals(bytes(length), read(fs, path("f")));
    }
  }

  @Test
  public void randomReadsAgreeWithTheFile() throws Exception {
    byte[] data = bytes(2 * BLOCK + 12345);
    write(connect(), path("written"), data);
    Files.write(stored(path("fetched")), data);
    for (FileSystem fs : Arrays.asList(connect(STREAMED), connect())) {
      for (String file : Arrays.asList("written", "fetched")) {
        try (FSDataInputStream in = fs.open(path(file))) {
          readAtRandom(in, data);
        }
      }
    }
  }

  private static void readAtRandom(FSDataInputStream in, byte[] data) throws Exception {
    Random random = new Random(1);
    for (int i = 0; i < 300; i++) {
      int at = new int[] {(int) in.getPos() % data.length, random.nextInt(data.length), BLOCK - random.nextInt(100)}[random.nextInt(3)];
      int n = Math.min(data.length - at, 1 + random.nextInt(1 << random.nextInt(21)));
      ByteBuffer got = i % 2 == 0 ? ByteBuffer.allocate(n) : ByteBuffer.allocateDirect(n);
      switch (random.nextInt(4)) {
        case 0:
          in.readFully(at, got);
          break;
        case 1:
          FileRange range = FileRange.createFileRange(at, n);
          in.readVectored(Arrays.asList(range), ByteBuffer::allocate);
          got.put(range.getData().get());
          break;
        default:
          in.seek(at);
          got.put((byte) in.read());
          while (got.hasRemaining()) {
            assertTrue(in.read(got) > 0);
          }
          assertEquals(at + n, in.getPos());
      }
      got.flip();
      assertEquals(n + " bytes at " + at, ByteBuffer.wrap(data, at, n), got);
    }
  }

  /** Also a block in the middle of a file that came from the store. The worker's file is not believed once it has changed. */
  @Test
  public void cachedBlocksComeFromTheWorkersDisk() throws Exception {
    await(() -> openCacheFiles().isEmpty());
    FileSystem fs = connect();
    byte[] data = bytes(2 * BLOCK);
    fs.mkdirs(path(""));
    Files.write(stored(path("f")), data);
    Cluster.ask("goosefs fs load " + path("f"));
    byte[] got = new byte[1 << 20];
    try (FSDataInputStream in = fs.open(path("f"))) {
      in.readFully(BLOCK, got);
      assertArrayEquals(Arrays.copyOfRange(data, BLOCK, BLOCK + got.length), got);
      assertEquals(1, openCacheFiles().size());
      Thread.sleep(20); // a file's change time may be as coarse as the kernel's tick
      try (RandomAccessFile cached = new RandomAccessFile(openCacheFiles().get(0), "rw")) {
        cached.seek(BLOCK);
        cached.write(new byte[got.length]);
      }
      in.readFully(BLOCK, got);
      assertArrayEquals(Arrays.copyOfRange(data, BLOCK, BLOCK + got.length), got);
      in.readFully(0, got);
    }
    assertArrayEquals(data, read(fs, path("f")));
    await(() -> openCacheFiles().isEmpty());
  }

  @Test
  public void otherHostsStream() throws Exception {
    await(() -> openCacheFiles().isEmpty());
    write(connect(), path("f"), bytes(BLOCK));
    for (String property : Arrays.asList(STREAMED, "goosefs.locality.node=elsewhere")) {
      try (FSDataInputStream in = connect(property).open(path("f"))) {
        assertEquals(bytes(BLOCK)[0] & 0xff, in.read());
        assertEquals(0, openCacheFiles().size());
      }
    }
  }

  private static List<String> openCacheFiles() throws IOException {
    return descriptorsOf(".*/tier/.*");
  }

  /** The paths in /proc of this process's descriptors whose files match. */
  private static List<String> descriptorsOf(String pattern) throws IOException {
    List<String> open = new ArrayList<>();
    for (File descriptor : new File("/proc/self/fd").listFiles()) {
      try {
        if (Files.readSymbolicLink(descriptor.toPath()).toString().matches(pattern)) {
          open.add(descriptor.getPath());
        }
      } catch (NoSuchFileException e) {
        // it was closed meanwhile
      }
    }
    return open;
  }

  @Test
  public void aReplacedFileIsNeverMixed() throws IOException {
    byte[] old = bytes(3 * BLOCK);
    for (FileSystem fs : Arrays.asList(connect(STREAMED), connect())) {
      write(fs, path("f"), old);
      try (FSDataInputStream in = fs.open(path("f"))) {
        assertEquals(old[0] & 0xff, in.read());
        write(connect(), path("f"), new byte[old.length]);
        byte[] rest = new byte[old.length - 1];
        try {
          in.readFully(rest);
          assertArrayEquals(Arrays.copyOfRange(old, 1, old.length), rest);
        } catch (FileNotFoundException e) {
          assertTrue(e.getMessage(), e.getMessage().contains("replaced or removed"));
        }
      }
    }
  }

  @Test
  public void aChangeInTheStoreFailsTheReadAndTheNextOpenSeesIt() throws IOException {
    FileSystem fs = connect();
    fs.mkdirs(path(""));
    Files.write(stored(path("f")), bytes(1000));
    try (FSDataInputStream in = fs.open(path("f"))) {
      Files.write(stored(path("f")), bytes(2000));
      fails(FileNotFoundException.class, "replaced or removed", in::read);
    }
    assertArrayEquals(bytes(2000), read(fs, path("f")));
  }

  @Test
  public void theOldFileStaysUntilTheNewOneIsWhole() throws IOException {
    FileSystem fs = connect();
    write(fs, path("f"), bytes(10));

    FSDataOutputStream aborted = fs.create(path("f"));
    aborted.write(bytes(2 * BLOCK + 1));
    assertArrayEquals(bytes(10), read(fs, path("f")));
    assertFalse(aborted.abort().alreadyClosed());
    aborted.close();

    OutputStream failed = connect("fs.gfs.buffer.dir=" + stored(path("missing"))).create(path("f"));
    fails(IOException.class, "fs.gfs.buffer.dir", () -> failed.write(bytes(BLOCK)));
    fails(IOException.class, "fs.gfs.buffer.dir", failed::close);

    for (int length : new int[] {1, BLOCK + 1}) {
      OutputStream interrupted = fs.create(path("f"));
      interrupted.write(bytes(length));
      Thread.currentThread().interrupt();
      assertThrows(IOException.class, interrupted::close);
      assertTrue(Thread.interrupted());
    }

    OutputStream tooFew = connect("goosefs.user.file.writetype.default=ASYNC_THROUGH", "goosefs.user.file.replication.durable=4",
        "goosefs.user.block.read.retry.max.duration=100ms").create(path("f"));
    tooFew.write(1);
    fails(IOException.class, "needs copies on 4 hosts", tooFew::close);

    assertArrayEquals(bytes(10), read(fs, path("f")));
    assertArrayEquals(bytes(10), Files.readAllBytes(stored(path("f"))));
  }

  @Test
  public void aDamagedTemporaryFileIsNotPublished() throws IOException {
    FileSystem fs = connect();
    OutputStream out = fs.create(path("f"));
    out.write(bytes(2 << 20));
    Files.write(Paths.get(descriptorsOf(".*/goosefs-\\d+\\.tmp.*").get(0)), new byte[10], StandardOpenOption.WRITE);
    fails(IOException.class, "is damaged", out::close);
    assertFalse(fs.exists(path("f")));
  }

  @Test
  public void ofTwoExclusiveWritersTheFirstToCloseWins() throws IOException {
    FileSystem fs = connect();
    OutputStream late = fs.create(path("f"), false);
    try (OutputStream early = connect().create(path("f"), false)) {
      early.write(bytes(10));
    }
    late.write(bytes(1 << 20));
    assertThrows(FileAlreadyExistsException.class, late::close);
    assertArrayEquals(bytes(10), Files.readAllBytes(stored(path("f"))));
  }

  @Test
  public void aLateWriterDoesNotBringItsDirectoryBack() throws IOException {
    FileSystem fs = connect();
    OutputStream out = fs.create(path("attempt/f"));
    out.write(1);
    assertTrue(fs.delete(path("attempt"), true));
    assertThrows(FileNotFoundException.class, out::close);
    assertFalse(Files.exists(stored(path("attempt"))));
  }

  @Test
  public void writeTypesSayWhereTheBytesGo() throws IOException {
    FileSystem cacheOnly = connect("goosefs.user.file.writetype.default=MUST_CACHE");
    write(cacheOnly, path("cached"), bytes(10));
    assertArrayEquals(bytes(10), read(cacheOnly, path("cached")));
    FileSystem later = connect("goosefs.user.file.writetype.default=ASYNC_THROUGH", "goosefs.user.file.replication.durable=2");
    write(later, path("later"), bytes(BLOCK + 1));
    for (BlockLocation block : later.getFileBlockLocations(path("later"), 0, Long.MAX_VALUE)) {
      assertEquals(2, block.getHosts().length);
    }
    Cluster.ask("goosefs fs flush " + path(""));
    assertArrayEquals(bytes(BLOCK + 1), Files.readAllBytes(stored(path("later"))));
    assertFalse(Files.exists(stored(path("cached"))));
  }

  @Test
  public void theMountSeesTheSameFiles() throws IOException {
    FileSystem fs = connect();
    byte[] data = bytes(BLOCK + 100);
    write(fs, path("f"), data);
    java.nio.file.Path mounted = Paths.get(System.getProperty("test.mount"), path("f").toString());
    assertArrayEquals(data, Files.readAllBytes(mounted));
    try (RandomAccessFile file = new RandomAccessFile(mounted.toFile(), "rw")) { // which makes a version of pieces
      file.seek(1000);
      file.write(new byte[50]);
    }
    Arrays.fill(data, 1000, 1050, (byte) 0);
    assertArrayEquals(data, read(fs, path("f")));
    Files.write(mounted.resolveSibling("small"), bytes(100));
    assertArrayEquals(bytes(100), read(fs, path("small")));
    Files.createSymbolicLink(mounted.resolveSibling("link"), Paths.get("f"));
    assertTrue(fs.getFileStatus(path("link")).isSymlink());
    fails(IOException.class, "symbolic link to f", () -> fs.open(path("link")));
  }

  @Test
  public void anInterruptedReaderCanGoOn() throws IOException {
    FileSystem fs = connect();
    write(fs, path("f"), bytes(BLOCK));
    try (FSDataInputStream in = fs.open(path("f"))) {
      byte[] got = new byte[BLOCK];
      in.readFully(0, got, 0, 1);
      Thread.currentThread().interrupt();
      assertThrows(InterruptedIOException.class, () -> in.readFully(0, got));
      assertTrue(Thread.interrupted());
      in.readFully(0, got);
      assertArrayEquals(bytes(BLOCK), got);
    }
  }

  @Test
  public void whatIsNotSupportedIsDeclared() throws IOException {
    FileSystem fs = connect();
    for (String capability : Arrays.asList(CommonPathCapabilities.FS_CONCAT,
        CommonPathCapabilities.FS_ACLS, CommonPathCapabilities.FS_XATTRS, CommonPathCapabilities.FS_CHECKSUMS, CommonPathCapabilities.FS_SYMLINKS)) {
      assertFalse(capability, fs.hasPathCapability(path("f"), capability));
    }
    assertThrows(UnsupportedOperationException.class, () -> fs.concat(path("f"), new Path[] {path("g")}));
  }
}
