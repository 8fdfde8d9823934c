import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.locks.LockSupport;
import java.util.function.LongUnaryOperator;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.SparkConf;
import org.apache.spark.api.java.JavaSparkContext;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerJobEnd;
import org.apache.spark.sql.Dataset;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.api.java.UDF1;
import org.apache.spark.sql.functions;
import org.apache.spark.sql.types.DataTypes;

/**
 * Writes, overwrites and queries partitioned Parquet while leaders and workers are killed. The arguments are two tables, the address of
 * the second in its bucket, and the masters for that.
 */
public class Tables {
  private static final long ROWS = 240_000;
  private static final int PARTITIONS = 4;

  /** What is killed when a task comes to the middle of the rows, and when a job's tasks have ended and its commit begins. */
  private static final Queue<String> AMID_TASKS = new ConcurrentLinkedQueue<>();
  private static final Queue<String> AMID_COMMIT = new ConcurrentLinkedQueue<>();
  private static final Queue<CompletableFuture<?>> HEALING = new ConcurrentLinkedQueue<>();

  public static void main(String[] args) throws Exception {
    logEvents(new Path(new Path(args[0]), "/events"));
    try (SparkSession spark = session("local[2,4]")) {
      spark.udf().register("passing", functions.udf((UDF1<Long, Long>) Tables::passing, DataTypes.LongType).asNondeterministic());
      spark.sparkContext().addSparkListener(new SparkListener() {
        @Override
        public void onJobEnd(SparkListenerJobEnd end) {
          kill(AMID_COMMIT);
        }
      });
      for (String table : Arrays.asList(args[0], args[1])) {
        AMID_TASKS.add("leader");
        rows(spark, 1).write().partitionBy("p").parquet(table);
        check(spark, table, id -> id);

        AMID_TASKS.add("127.0.0.1");
        AMID_COMMIT.add("leader");
        rows(spark, 3).write().mode("overwrite").partitionBy("p").parquet(table);
        settle(spark);
        AMID_TASKS.add("127.0.0.2");
        check(spark, table, id -> 3 * id);

        AMID_COMMIT.add("leader");
        rows(spark, 7).where("p = 1").write().mode("overwrite").option("partitionOverwriteMode", "dynamic").partitionBy("p").parquet(table);
        check(spark, table, Tables::last);
      }
      spark.sparkContext().hadoopConfiguration().set("goosefs.master.rpc.addresses", args[3]);
      check(spark, args[2], Tables::last);
    }
  }

  /** Spark sets the mode of its event log while that is open, and flushes it after each stage. */
  private static void logEvents(Path folder) throws IOException {
    FileSystem fs = folder.getFileSystem(new Configuration());
    fs.mkdirs(folder);
    SparkConf conf = new SparkConf().set("spark.eventLog.enabled", "true").set("spark.eventLog.dir", folder.toString())
        .set("spark.eventLog.rolling.enabled", "false").set("spark.eventLog.compress", "false")
        .set("spark.ui.enabled", "false").set("spark.driver.host", "127.0.0.1");
    try (JavaSparkContext spark = new JavaSparkContext("local", "events", conf)) {
      spark.parallelize(Arrays.asList(1, 2)).count();
    }
    FileStatus log = fs.listStatus(folder)[0];
    byte[] events = new byte[(int) log.getLen()];
    try (FSDataInputStream in = fs.open(log.getPath())) {
      in.readFully(events);
    }
    String text = new String(events, StandardCharsets.UTF_8);
    if (log.getPermission().toShort() != 0660 || !text.contains("SparkListenerJobEnd") || !text.contains("SparkListenerApplicationEnd")) {
      throw new AssertionError("the event log is " + log);
    }
  }

  static SparkSession session(String master) {
    return SparkSession.builder().master(master).config("spark.ui.enabled", false).config("spark.sql.shuffle.partitions", 2)
        .config("spark.driver.host", "127.0.0.1").getOrCreate();
  }

  private static long last(long id) {
    return (id % PARTITIONS == 1 ? 7 : 3) * id;
  }

  /** The text makes the files longer than those that go to the masters. */
  private static Dataset<Row> rows(SparkSession spark, int factor) {
    return spark.range(0, ROWS, 1, 4).selectExpr("passing(id) AS id").selectExpr("id", "id * " + factor + " AS v", "md5(string(id)) AS text", "id % " + PARTITIONS + " AS p");
  }

  private static Long passing(Long id) {
    if (id == ROWS / 2 + 1000) {
      kill(AMID_TASKS);
    }
    return id;
  }

  /** The process comes back a little later, as under systemd. */
  private static void kill(Queue<String> victims) {
    String victim = victims.poll();
    if (victim == null) {
      return;
    }
    Cluster.ask("kill " + victim);
    HEALING.add(CompletableFuture.runAsync(() -> {
      LockSupport.parkNanos(2_000_000_000L);
      Cluster.ask("heal");
    }));
  }

  /** Waits until all that was to be killed was, and is back. */
  private static void settle(SparkSession spark) throws Exception {
    spark.sparkContext().listenerBus().waitUntilEmpty(120_000);
    while (!HEALING.isEmpty()) {
      HEALING.poll().get();
    }
    if (!AMID_TASKS.isEmpty() || !AMID_COMMIT.isEmpty()) {
      throw new AssertionError("not killed: " + AMID_TASKS + AMID_COMMIT);
    }
  }

  private static void check(SparkSession spark, String table, LongUnaryOperator value) throws Exception {
    long[][] want = new long[PARTITIONS][4];
    for (long id = 0; id < ROWS; id++) {
      long[] sums = want[(int) (id % PARTITIONS)];
      sums[0]++;
      sums[1] += id;
      sums[2] += value.applyAsLong(id);
      sums[3]++;
    }
    long[][] got = new long[PARTITIONS][4];
    spark.read().parquet(table).createOrReplaceTempView("t");
    String query = "SELECT p, count(*), sum(seen), sum(v), count_if(text = md5(string(seen))) FROM (SELECT passing(id) AS seen, * FROM t) GROUP BY p";
    for (Row row : spark.sql(query).collectAsList()) {
      Arrays.setAll(got[row.getInt(0)], i -> row.getLong(i + 1));
    }
    if (!Arrays.deepEquals(got, want)) {
      throw new AssertionError(table + " has " + Arrays.deepToString(got) + ", want " + Arrays.deepToString(want));
    }
    settle(spark);
  }
}
