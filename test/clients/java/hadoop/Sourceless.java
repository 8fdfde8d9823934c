import static org.junit.Assert.*;

import java.io.IOException;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.security.AccessControlException;
import org.junit.Test;

/** A cluster whose root has no source. */
public class Sourceless extends Harness {
  @Test
  public void onlyMustCacheWritesHere() throws IOException {
    FileSystem fs = connect();
    fails(AccessControlException.class, "outside all sources", () -> fs.create(path("dir/f")));
    assertFalse(fs.exists(path("dir")));

    write(connect("goosefs.user.file.writetype.default=MUST_CACHE"), path("f"), bytes(10));
    fails(AccessControlException.class, "outside all sources", () -> fs.append(path("f")));
    fails(AccessControlException.class, "outside all sources", () -> fs.truncate(path("f"), 1));
    assertTrue(fs.rename(path("f"), path("g")));
    assertArrayEquals(bytes(10), read(fs, path("g")));
  }
}
