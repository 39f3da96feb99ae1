// The probes of Kafka's Java client (see ../trial.ts), with its defaults and with the settings that
// the arguments give. All probes share one topic, and each recognises its messages by their key.

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class JavaClient {
  private final String name;
  private final KafkaProducer<String, String> producer;
  private final CountDownLatch hasRead = new CountDownLatch(1);

  JavaClient(String name, String... given) throws Exception {
    this.name = name;
    var password = Files.readString(Path.of(System.getenv("TRILOG_PASSWORD_FILE"))).strip();
    var login = "username=\"%s\" password=\"%s\";".formatted(System.getenv("TRILOG_USER"), password);
    Map<String, Object> settings = new HashMap<>(Map.of(
        "bootstrap.servers", System.getenv("TRILOG_BOOTSTRAP"),
        "security.protocol", "SASL_SSL",
        "ssl.truststore.type", "PEM",
        "ssl.truststore.location", System.getenv("TRILOG_TLS_CA"),
        "sasl.mechanism", "PLAIN",
        "sasl.jaas.config", "org.apache.kafka.common.security.plain.PlainLoginModule required " + login,
        "group.id", name,
        "auto.offset.reset", "earliest"));
    for (var word : given) settings.put(word.split("=")[0], word.split("=")[1]);
    producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    new Thread(() -> read(settings)).start();
    send(0);
  }

  void note(String operation, String id, String event) {
    var nowMs = System.currentTimeMillis();
    System.out.println("[\"%s %s\",\"%s\",\"%s\",%s]".formatted(name, operation, id, event, nowMs));
  }

  void send(int tick) {
    for (int partition = 0; partition < 3; partition++) {
      var value = tick + "." + partition;
      note("write", value, "begin");
      note("read", value, "begin");
      producer.send(
          new ProducerRecord<>("stream", partition, name, value),
          (stored, error) -> note("write", value, error == null ? "end" : error.getClass().getName()));
    }
  }

  void read(Map<String, Object> settings) {
    var text = new StringDeserializer();
    try (var consumer = new KafkaConsumer<>(settings, text, text)) {
      consumer.subscribe(List.of("stream"));
      while (true) {
        for (var message : consumer.poll(Duration.ofSeconds(1))) {
          if (!name.equals(message.key())) continue;
          note("read", message.value(), "end");
          hasRead.countDown();
        }
      }
    } catch (RuntimeException error) {
      note("read", "poll", error.getClass().getName());
      throw error;
    }
  }

  public static void main(String[] given) throws Exception {
    var probes = List.of(new JavaClient("Java-defaults"), new JavaClient("Java-manual", given));
    // A client that never reads shows in the table.
    for (var probe : probes) probe.hasRead.await(15, TimeUnit.SECONDS);
    System.out.println("ready");
    for (var input = new Scanner(System.in); input.hasNextLine(); ) {
      int tick = Integer.parseInt(input.nextLine().split(" ")[0]);
      for (var probe : probes) probe.send(tick);
    }
    System.exit(0);
  }
}
