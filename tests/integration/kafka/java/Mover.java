import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Moves each message of the topic `from` to the topic `to` exactly once. Every fourth transaction is
 * aborted and then retried. Argument: brokers.
 */
public class Mover {
  public static void main(String[] args) {
    Map<String, Object> reading = Map.of(
        "bootstrap.servers", args[0], "group.id", "movers", "isolation.level", "read_committed",
        "enable.auto.commit", "false", "auto.offset.reset", "earliest", "max.poll.records", "20");
    Map<String, Object> writing =
        Map.of("bootstrap.servers", args[0], "transactional.id", "mover");
    var consumer = new KafkaConsumer<>(reading, new StringDeserializer(), new StringDeserializer());
    var producer = new KafkaProducer<>(writing, new StringSerializer(), new StringSerializer());
    producer.initTransactions();
    consumer.subscribe(List.of("from"));
    for (int round = 1;; round += 1) {
      ConsumerRecords<String, String> records = consumer.poll(Duration.ofMillis(200));
      if (records.isEmpty()) continue;
      try {
        producer.beginTransaction();
        var offsets = new HashMap<TopicPartition, OffsetAndMetadata>();
        for (var record : records) {
          producer.send(new ProducerRecord<>("to", record.value(), record.value()));
          offsets.put(new TopicPartition(record.topic(), record.partition()),
              new OffsetAndMetadata(record.offset() + 1));
        }
        producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
        if (round % 4 == 0) throw new KafkaException("this one is aborted");
        producer.commitTransaction();
        System.out.println("moved " + records.count());
      } catch (ProducerFencedException fenced) {
        System.out.println("fenced");
        return;
      } catch (KafkaException aborted) {
        System.out.println("again after " + aborted);
        producer.abortTransaction();
        for (TopicPartition partition : records.partitions()) {
          consumer.seek(partition, records.records(partition).get(0).offset());
        }
      }
    }
  }
}
