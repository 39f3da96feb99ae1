import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Prints what it consumes. Arguments: brokers, and `share TOPIC` or `pattern PATTERN`. */
public class Subscriber {
  private static final Duration WAIT = Duration.ofMillis(200);
  private static final StringDeserializer TEXT = new StringDeserializer();

  public static void main(String[] args) {
    if (args[1].equals("share")) share(args[0], args[2]);
    else match(args[0], args[2]);
  }

  /** Releases `again` the first time, and rejects `never`. Prints each delivery with its number. */
  private static void share(String servers, String topic) {
    Map<String, Object> settings = Map.of(
        "bootstrap.servers", servers, "group.id", "g", "share.acknowledgement.mode", "explicit");
    var consumer = new KafkaShareConsumer<>(settings, TEXT, TEXT);
    consumer.subscribe(List.of(topic));
    while (true) {
      for (var record : consumer.poll(WAIT)) {
        int delivery = record.deliveryCount().orElseThrow();
        boolean isEarly = record.value().equals("again") && delivery == 1;
        consumer.acknowledge(record, isEarly ? AcknowledgeType.RELEASE
            : record.value().equals("never") ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT);
        System.out.println(record.value() + " " + delivery);
      }
      consumer.commitSync();
    }
  }

  private static void match(String servers, String pattern) {
    Map<String, Object> settings = Map.of(
        "bootstrap.servers", servers, "group.id", "g", "group.protocol", "consumer",
        "auto.offset.reset", "earliest");
    var consumer = new KafkaConsumer<>(settings, TEXT, TEXT);
    consumer.subscribe(new SubscriptionPattern(pattern));
    while (true) {
      for (var record : consumer.poll(WAIT)) System.out.println(record.value());
    }
  }
}
