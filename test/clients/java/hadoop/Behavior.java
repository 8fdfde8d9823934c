import org.junit.runner.RunWith;
import org.junit.runners.Suite;

/** The tests that share a cluster of three masters and three workers. */
@RunWith(Suite.class)
@Suite.SuiteClasses({Streams.class, Appends.class, Names.class, Faults.class})
public class Behavior {}
