import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.util.Arrays;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs Kafka's command line tools, one after the other, as their scripts do. A process for each would take
 * most of its time to start. Each line of standard input has the name of a class below
 * org.apache.kafka.tools and its arguments, separated by tabs. A tool's output is printed when it ends,
 * followed by a line with its exit status.
 */
public class Tools {
  private static final class Ended extends Error {}

  public static void main(String[] unused) throws Exception {
    PrintStream console = System.out;
    BufferedReader lines = new BufferedReader(new InputStreamReader(System.in));
    for (String line = lines.readLine(); line != null; line = lines.readLine()) {
      String[] words = line.split("\t");
      ByteArrayOutputStream printed = new ByteArrayOutputStream();
      PrintStream capture = new PrintStream(printed, true);
      System.setOut(capture);
      System.setErr(capture);
      // This is the input of the console producer.
      System.setIn(new ByteArrayInputStream("a line\n".getBytes()));
      int status = run(words[0], Arrays.copyOfRange(words, 1, words.length));
      console.print(printed);
      console.println("\nstatus " + status);
    }
    console.flush();
    Runtime.getRuntime().halt(0);
  }

  /** Some tools catch this exception and exit a second time. The first status is the one used. */
  private static int run(String tool, String[] arguments) throws Exception {
    int[] status = {-1};
    Exit.Procedure end = (code, message) -> {
      if (status[0] < 0) status[0] = code;
      throw new Ended();
    };
    Exit.setExitProcedure(end);
    Exit.setHaltProcedure(end);
    try {
      Class.forName("org.apache.kafka.tools." + tool)
          .getMethod("main", String[].class)
          .invoke(null, (Object) arguments);
    } catch (InvocationTargetException thrown) {
      if (!(thrown.getCause() instanceof Ended)) {
        thrown.getCause().printStackTrace();
        return 1;
      }
    }
    return Math.max(0, status[0]);
  }
}
