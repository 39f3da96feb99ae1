import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.errors.ConnectException;
import org.apache.kafka.connect.sink.SinkConnector;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.sink.SinkTask;

/** A connector that appends the messages of its topics to the file `file`, a line each. */
public class LinesSink extends SinkConnector {
  private Map<String, String> settings;

  @Override public void start(Map<String, String> settings) { this.settings = settings; }
  @Override public void stop() {}
  @Override public String version() { return "1"; }
  @Override public Class<? extends Task> taskClass() { return Lines.class; }
  @Override public List<Map<String, String>> taskConfigs(int most) { return List.of(settings); }
  @Override public ConfigDef config() {
    return new ConfigDef()
        .define("file", ConfigDef.Type.STRING, ConfigDef.Importance.HIGH, "the file");
  }

  public static class Lines extends SinkTask {
    private Path file;

    @Override public String version() { return "1"; }
    @Override public void stop() {}
    @Override public void start(Map<String, String> settings) { file = Path.of(settings.get("file")); }

    @Override public void put(Collection<SinkRecord> records) {
      try {
        for (SinkRecord record : records) {
          Files.writeString(file, record.value() + "\n",
              StandardOpenOption.CREATE, StandardOpenOption.APPEND);
        }
      } catch (IOException failed) {
        throw new ConnectException(failed);
      }
    }
  }
}
