import static org.junit.Assert.*;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.TreeMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.LocatedFileStatus;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.RemoteIterator;
import org.junit.Test;

/** The calls of FileOutputCommitter and of Spark's dynamic overwrite, by a driver and an executor. No call may fail while leaders and workers die. */
public class Commits extends Harness {
  private volatile boolean enough;

  @Test
  public void jobsCommitWhileProcessesDie() throws Exception {
    ExecutorService threads = Executors.newCachedThreadPool();
    List<Future<?>> tables = new ArrayList<>();
    for (String store : Arrays.asList("/folder/", "/cos/")) {
      for (String type : Arrays.asList("CACHE_THROUGH", "ASYNC_THROUGH")) {
        String property = "goosefs.user.file.writetype.default=" + type;
        Table table = new Table(connect(property), connect(property, "goosefs.user.file.replication.durable=2"), new Path(store + type), new Random(tables.size()));
        tables.add(threads.submit(() -> {
          for (int job = 0; !enough; job++) {
            table.run(job);
          }
          Cluster.ask("goosefs fs flush " + table.root);
          table.check(connect("goosefs.user.file.metadata.sync.interval=0")); // which sees the store
          return null;
        }));
      }
    }
    for (int i = 0; i < Integer.getInteger("test.kills"); i++) {
      Thread.sleep(2000); // the jobs are amid their calls
      Cluster.ask("kill leader");
      if (i % 2 == 1) {
        Cluster.ask("kill 127.0.0." + (1 + i % 3));
      }
      Cluster.ask("heal");
    }
    enough = true;
    for (Future<?> table : tables) {
      table.get();
    }
  }

  private static final class Table {
    private final FileSystem driver;
    private final FileSystem executor;
    final Path root;
    private final Random random;
    /** The length of each file that the table has to have, which also says its bytes. */
    private final Map<String, Integer> model = new TreeMap<>();

    Table(FileSystem driver, FileSystem executor, Path root, Random random) {
      this.driver = driver;
      this.executor = executor;
      this.root = root;
      this.random = random;
    }

    void run(int job) throws IOException, InterruptedException {
      boolean dynamic = random.nextInt(3) == 0;
      if (!dynamic && random.nextInt(3) > 0) {
        assertEquals(!model.isEmpty(), driver.delete(root, true));
        model.clear();
      }
      Path output = dynamic ? new Path(root, ".spark-staging-" + job) : root;
      Path temporary = new Path(output, "_temporary/0");
      driver.mkdirs(temporary);
      Map<String, Integer> written = new TreeMap<>();
      for (int task = 0; task < 3; task++) {
        Path attempt = new Path(temporary, "_temporary/attempt_" + task);
        boolean aborted = random.nextInt(5) == 0;
        for (int p = random.nextInt(2); p < 2; p++) {
          String file = "p=" + p + "/part-" + job + "-" + task;
          int length = new int[] {100, 100_000, 1_200_000}[random.nextInt(3)] + random.nextInt(1000);
          write(executor, new Path(attempt, file), bytes(length));
          if (!aborted) {
            written.put(file, length);
          }
        }
        assertTrue(aborted ? executor.delete(attempt, true) : executor.rename(attempt, new Path(temporary, "task_" + task)));
        dawdle();
      }
      for (FileStatus task : driver.listStatus(temporary, p -> p.getName().startsWith("task_"))) {
        merge(task, output);
      }
      assertTrue(driver.delete(temporary.getParent(), true));
      write(driver, new Path(output, "_SUCCESS"), new byte[0]);
      if (dynamic) {
        for (FileStatus partition : driver.listStatus(output, p -> p.getName().startsWith("p="))) {
          String name = partition.getPath().getName();
          assertEquals(model.keySet().removeIf(file -> file.startsWith(name)), driver.delete(new Path(root, name), true));
          assertTrue(driver.rename(partition.getPath(), new Path(root, name)));
        }
        assertTrue(driver.delete(output, true));
        write(driver, new Path(root, "_SUCCESS"), new byte[0]);
      }
      model.putAll(written);
      model.put("_SUCCESS", 0);
      check(executor);
    }

    /** So that write-back has begun with some of the changes, and not with others. */
    private void dawdle() throws InterruptedException {
      Thread.sleep(random.nextInt(6) == 0 ? random.nextInt(1500) : 0);
    }

    private void merge(FileStatus from, Path to) throws IOException, InterruptedException {
      if (from.isFile() || !driver.exists(to)) {
        assertTrue(driver.rename(from.getPath(), to));
        dawdle();
        return;
      }
      for (FileStatus child : driver.listStatus(from.getPath())) {
        merge(child, new Path(to, child.getPath().getName()));
      }
    }

    void check(FileSystem fs) throws IOException {
      Map<String, Integer> found = new TreeMap<>();
      for (RemoteIterator<LocatedFileStatus> files = fs.listFiles(root, true); files.hasNext(); ) {
        Path file = files.next().getPath();
        byte[] data = read(fs, file);
        assertArrayEquals(file.toString(), bytes(data.length), data);
        found.put(file.toUri().getPath().substring(root.toString().length() + 1), data.length);
      }
      assertEquals(root.toString(), model, found);
    }
  }
}
