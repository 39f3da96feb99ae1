import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** Runs several consumers. ../gaps/clients.ts describes the arguments and the output. */
public class GapConsumers {
  public static void main(String[] args) {
    System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "warn");
    Thread.setDefaultUncaughtExceptionHandler((thread, failure) -> {
      failure.printStackTrace();
      System.exit(1);
    });
    for (String argument : List.of(args).subList(1, args.length)) {
      String[] fields = argument.split(",");
      new Thread(() -> consume(args[0].split(","), fields[0], fields[1], fields[2])).start();
    }
  }

  private static void consume(String[] topics, String address, String group, String isolation) {
    Map<String, Object> settings = Map.of(
        "bootstrap.servers", address, "group.id", group, "isolation.level", isolation,
        "auto.offset.reset", "earliest", "auto.commit.interval.ms", 2_000,
        "fetch.max.wait.ms", 2_000, "heartbeat.interval.ms", 30_000,
        "session.timeout.ms", 240_000, "request.timeout.ms", 240_000);
    var bytes = new ByteArrayDeserializer();
    var consumer = new KafkaConsumer<>(settings, bytes, bytes);
    consumer.subscribe(List.of(topics));
    while (true) {
      for (var record : consumer.poll(Duration.ofSeconds(1))) {
        System.out.println(group + " " + record.topic() + " " + record.partition() + " "
            + record.offset() + " " + record.serializedValueSize());
      }
    }
  }
}
