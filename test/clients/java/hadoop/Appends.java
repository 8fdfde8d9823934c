import static org.junit.Assert.*;

import java.io.FileNotFoundException;
import java.io.IOException;
import java.nio.file.Files;
import java.util.Arrays;
import org.apache.hadoop.fs.*;
import org.apache.hadoop.fs.permission.FsPermission;
import org.junit.Test;

/** Files that change after they have their names, and those that change before. */
public class Appends extends Harness {
  private static final String TYPE = "goosefs.user.file.writetype.default=";

  @Test
  public void anOpenFileTakesAttributes() throws IOException {
    FileSystem fs = connect();
    for (short mode : new short[] {0660, 0606}) { // a new file, and one that replaces it
      try (FSDataOutputStream out = FileSystem.create(fs, path("f"), new FsPermission(mode))) {
        out.write(1);
        fs.setTimes(path("f"), mode * 1000L, -1);
      }
      assertEquals(mode, fs.getFileStatus(path("f")).getPermission().toShort());
      assertEquals(mode * 1000L, fs.getFileStatus(path("f")).getModificationTime());
    }
    fs.create(path("aborted")).abort();
    assertThrows(FileNotFoundException.class, () -> fs.setPermission(path("aborted"), FsPermission.getDefault()));
  }

  @Test
  public void flushedBytesAreVisibleAndSyncedOnesStored() throws IOException {
    byte[] data = bytes(BLOCK + 300);
    for (String type : Arrays.asList("CACHE_THROUGH", "ASYNC_THROUGH", "MUST_CACHE")) {
      FileSystem fs = connect(TYPE + type);
      try (FSDataOutputStream out = fs.create(path(type))) {
        for (int end : new int[] {0, 100, 200, BLOCK + 200}) {
          out.write(data, (int) out.getPos(), end - (int) out.getPos());
          out.hflush();
          assertArrayEquals(Arrays.copyOf(data, end), read(connect(), path(type)));
        }
        out.hsync();
        if (type.equals("CACHE_THROUGH")) {
          assertEquals(BLOCK + 200, Files.size(stored(path(type))));
        }
        out.write(data, BLOCK + 200, 100);
      }
      assertArrayEquals(data, read(fs, path(type)));
    }
    assertArrayEquals(data, Files.readAllBytes(stored(path("CACHE_THROUGH"))));
  }

  @Test
  public void aStoredFileGrowsAndShrinks() throws IOException {
    FileSystem fs = connect();
    for (int length : new int[] {10, 2 << 20}) {
      byte[] data = bytes(length + 10);
      write(fs, path("f"), Arrays.copyOf(data, length));
      try (FSDataOutputStream out = fs.append(path("f"))) {
        assertEquals(length, out.getPos());
        out.write(data, length, 10);
        out.hflush();
      }
      assertArrayEquals(data, Files.readAllBytes(stored(path("f"))));
      for (int cut : new int[] {length + 5, 3, 0}) {
        assertTrue(fs.truncate(path("f"), cut));
        assertArrayEquals(Arrays.copyOf(data, cut), read(fs, path("f")));
        assertArrayEquals(Arrays.copyOf(data, cut), Files.readAllBytes(stored(path("f"))));
      }
    }
    assertThrows(IllegalArgumentException.class, () -> fs.truncate(path("f"), 1));
  }

  @Test
  public void anAppendToARemovedFileFails() throws IOException {
    FileSystem fs = connect();
    write(fs, path("f"), bytes(1));
    FSDataOutputStream out = fs.append(path("f"));
    out.write(2);
    assertTrue(fs.delete(path("f"), false));
    assertThrows(IOException.class, out::close);
    assertFalse(fs.exists(path("f")));
  }
}
