import org.apache.hadoop.fs.FsShell;

/** Is hadoop fs -cp. */
public class Copy {
  public static void main(String[] args) throws Exception {
    FsShell.main(new String[] {"-cp", args[0], args[1]});
  }
}
