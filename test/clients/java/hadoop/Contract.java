import java.io.IOException;
import java.net.URI;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.contract.*;
import org.junit.runner.RunWith;
import org.junit.runners.Suite;

/** Hadoop's own contract tests, unchanged, for the file system at test.uri. */
@RunWith(Suite.class)
@Suite.SuiteClasses({
  Contract.Create.class, Contract.Open.class, Contract.Seek.class, Contract.Rename.class, Contract.Delete.class, Contract.Mkdir.class,
  Contract.GetFileStatus.class, Contract.RootDirectory.class, Contract.SetTimes.class,
  Contract.Unbuffer.class, Contract.ContentSummary.class, Contract.VectoredRead.class, Contract.Append.class,
})
public class Contract {
  static class Declared extends AbstractFSContract {
    Declared(Configuration conf) {
      super(conf);
      addConfResource("hadoop/contract.xml");
    }

    @Override
    public FileSystem getTestFileSystem() throws IOException {
      return FileSystem.get(URI.create(Harness.CLUSTER), getConf());
    }

    @Override
    public String getScheme() {
      return URI.create(Harness.CLUSTER).getScheme();
    }

    @Override
    public Path getTestPath() {
      return new Path("/test");
    }
  }

  public static class Create extends AbstractContractCreateTest {
    @Override protected AbstractFSContract createContract(Configuration conf) { return new Declared(conf); }
  }

  public static class Append extends AbstractContractAppendTest {
    @Override protected AbstractFSContract createContract(Configuration conf) { return new Declared(conf); }
  }

  public static class Open extends AbstractContractOpenTest {
    @Override protected AbstractFSContract createContract(Configuration conf) { return new Declared(conf); }
  }

  public static class Seek extends AbstractContractSeekTest {
    @Override protected AbstractFSContract createContract(Configuration conf) { return new Declared(conf); }
  }

  public static class Rename extends AbstractContractRenameTest {
    @Override protected AbstractFSContract createContract(Configuration conf) { return new Declared(conf); }
  }

  public static class Delete extends AbstractContractDeleteTest {
    @Override protected AbstractFSContract createContract(Configuration conf) { return new Declared(conf); }
  }

  public static class Mkdir extends AbstractContractMkdirTest {
    @Override protected AbstractFSContract createContract(Configuration conf) { return new Declared(conf); }
  }

  public static class GetFileStatus extends AbstractContractGetFileStatusTest {
    @Override protected AbstractFSContract createContract(Configuration conf) { return new Declared(conf); }
  }

  public static class RootDirectory extends AbstractContractRootDirectoryTest {
    @Override protected AbstractFSContract createContract(Configuration conf) { return new Declared(conf); }
  }

  public static class SetTimes extends AbstractContractSetTimesTest {
    @Override protected AbstractFSContract createContract(Configuration conf) { return new Declared(conf); }
  }

  public static class Unbuffer extends AbstractContractUnbufferTest {
    @Override protected AbstractFSContract createContract(Configuration conf) { return new Declared(conf); }
  }

  public static class ContentSummary extends AbstractContractContentSummaryTest {
    @Override protected AbstractFSContract createContract(Configuration conf) { return new Declared(conf); }
  }

  public static class VectoredRead extends AbstractContractVectoredReadTest {
    public VectoredRead(String buffers) { super(buffers); }
    @Override protected AbstractFSContract createContract(Configuration conf) { return new Declared(conf); }
  }
}
