import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.source.SourceConnector;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;

/** A connector that sends the lines of the file `file` to the topic `topic`, resuming after a restart. */
public class LinesSource extends SourceConnector {
  private Map<String, String> settings;

  @Override public void start(Map<String, String> settings) { this.settings = settings; }
  @Override public void stop() {}
  @Override public String version() { return "1"; }
  @Override public Class<? extends Task> taskClass() { return Lines.class; }
  @Override public List<Map<String, String>> taskConfigs(int most) { return List.of(settings); }
  @Override public ConfigDef config() {
    return new ConfigDef()
        .define("file", ConfigDef.Type.STRING, ConfigDef.Importance.HIGH, "the file")
        .define("topic", ConfigDef.Type.STRING, ConfigDef.Importance.HIGH, "the topic");
  }

  public static class Lines extends SourceTask {
    private Map<String, String> settings;
    private long next;

    @Override public String version() { return "1"; }
    @Override public void stop() {}
    @Override public void start(Map<String, String> settings) {
      this.settings = settings;
      Map<String, Object> kept = context.offsetStorageReader().offset(source());
      next = kept == null ? 0 : (Long) kept.get("line");
    }

    @Override public List<SourceRecord> poll() throws InterruptedException {
      List<SourceRecord> found = new ArrayList<>();
      try {
        List<String> lines = Files.readAllLines(Path.of(settings.get("file")));
        for (String line : lines.subList((int) next, lines.size())) {
          next += 1;
          found.add(new SourceRecord(
              source(), Map.of("line", next), settings.get("topic"), Schema.STRING_SCHEMA, line));
        }
      } catch (java.io.IOException notThereYet) {
        Thread.sleep(100);
      }
      if (found.isEmpty()) Thread.sleep(100);
      return found;
    }

    private Map<String, String> source() { return Map.of("file", settings.get("file")); }
  }
}
