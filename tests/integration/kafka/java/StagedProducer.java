import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Sends each line of its input to the topic events, and prints its outcome. Argument: brokers. */
public class StagedProducer {
  public static void main(String[] args) throws Exception {
    Map<String, Object> settings = Map.of("bootstrap.servers", args[0], "linger.ms", 0);
    var text = new StringSerializer();
    var input = new BufferedReader(new InputStreamReader(System.in));
    try (var producer = new KafkaProducer<>(settings, text, text)) {
      for (String line; (line = input.readLine()) != null; ) {
        String value = line;
        producer.send(new ProducerRecord<>("events", value), (metadata, error) ->
            System.out.println(value + (error == null ? " delivered" : " failed: " + error)));
      }
    }
  }
}
