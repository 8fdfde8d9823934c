import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.util.Arrays;
import org.apache.spark.sql.SparkSession;

/**
 * The program of the benchmark TestSpark. It writes a table to a folder, and scans it by turns there and at other addresses. The arguments
 * are the rows, the seconds to measure, the folder and the addresses. It prints a line for each scan: the query, the address and the seconds.
 */
public class Scan {
  private static final String[][] QUERIES = {
    {"all columns", "SELECT sum(id), sum(a), sum(b), sum(octet_length(text)), count(p) FROM t"},
    {"one column", "SELECT p, sum(a) FROM t GROUP BY p ORDER BY p"},
  };
  private static final int WARM_UP = 4;

  public static void main(String[] args) throws IOException {
    try (SparkSession spark = Tables.session("local[*]")) {
      spark.range(0, Long.parseLong(args[0]), 1, 4).selectExpr("id", "hash(id) AS a", "xxhash64(id) % 1000000000 AS b", "hex(xxhash64(id, 1)) AS text", "id % 4 AS p")
          .write().partitionBy("p").parquet(args[2]);
      for (java.nio.file.Path file : (Iterable<java.nio.file.Path>) Files.walk(Paths.get(args[2]))::iterator) {
        if (file.toString().endsWith(".crc")) {
          Files.delete(file); // Hadoop would verify the local files by them, which takes time
        }
      }
      System.out.println("written");
      System.in.read(); // the table is cached now

      String[] tables = Arrays.copyOfRange(args, 2, args.length);
      String[] answers = new String[QUERIES.length];
      long end = Long.MAX_VALUE;
      for (int round = -WARM_UP; round < 3 || System.nanoTime() < end; round++) {
        end = round == 0 ? System.nanoTime() + Long.parseLong(args[1]) * 1_000_000_000 : end;
        for (int q = 0; q < QUERIES.length; q++) {
          for (int turn = 0; turn < tables.length; turn++) {
            int i = Math.floorMod(round + turn, tables.length);
            long began = System.nanoTime();
            spark.read().parquet(tables[i]).createOrReplaceTempView("t");
            String answer = spark.sql(QUERIES[q][1]).collectAsList().toString();
            double seconds = (System.nanoTime() - began) / 1e9;
            if (answers[q] != null && !answers[q].equals(answer)) {
              throw new AssertionError(tables[i] + " gives " + answer + ", and another scan " + answers[q]);
            }
            answers[q] = answer;
            if (round >= 0) {
              System.out.println(QUERIES[q][0] + "\t" + tables[i] + "\t" + seconds);
            }
          }
        }
      }
    }
  }
}
