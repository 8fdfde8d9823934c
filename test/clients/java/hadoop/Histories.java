import static org.junit.Assert.*;

import java.io.IOException;
import java.io.OutputStream;
import java.nio.file.Files;
import java.util.Arrays;
import org.apache.hadoop.fs.*;
import org.junit.Test;

/** The master starts again with an empty journal, and gives the same ids to other files. */
public class Histories extends Harness {
  @Test
  public void idsEndWithTheirCluster() throws IOException {
    FileSystem fs = connect();
    byte[] old = bytes(2 * BLOCK);
    byte[] fresh = Arrays.copyOf(bytes(2 * BLOCK + 1), old.length);
    Files.createDirectories(stored(path("")));
    Files.write(stored(path("f")), old);
    assertArrayEquals(old, read(fs, path("f")));
    try (FSDataInputStream local = fs.open(path("f")); FSDataInputStream streamed = connect(STREAMED).open(path("f"))) {
      OutputStream small = fs.create(path("small"));
      OutputStream large = fs.create(path("large"));
      small.write(bytes(10));
      large.write(bytes(BLOCK / 2));

      Files.write(stored(path("f")), fresh);
      Cluster.ask("format");
      assertArrayEquals(fresh, read(connect(STREAMED), path("f")));
      write(connect(), path("other"), bytes(1)); // the ids of the open streams are reserved again

      fails(IOException.class, "formatted", () -> streamed.readFully(0, new byte[100]));
      fails(IOException.class, "formatted", () -> local.readFully(0, new byte[100]));
      fails(IOException.class, "formatted", small::close);
      fails(IOException.class, "formatted", large::close);
    }
    assertFalse(fs.exists(path("small")) || fs.exists(path("large")));
    assertArrayEquals(fresh, read(fs, path("f")));
    write(fs, path("later"), old);
    assertArrayEquals(old, Files.readAllBytes(stored(path("later"))));
  }
}
