import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StoreQueryParameters;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.KGroupedStream;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.processor.StateRestoreListener;
import org.apache.kafka.streams.state.QueryableStoreTypes;

/**
 * Counts the words of the topic `lines`, in total and in windows, with Kafka Streams at its defaults.
 * Arguments: brokers, directory of the state, and optionally a processing guarantee. `get WORD` on standard input prints `WORD TOTAL WINDOWED`.
 */
public class WordCount {
  public static void main(String[] args) throws Exception {
    Properties settings = new Properties();
    settings.put(StreamsConfig.APPLICATION_ID_CONFIG, "word-count");
    settings.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, args[0]);
    settings.put(StreamsConfig.STATE_DIR_CONFIG, args[1]);
    settings.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
    settings.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
    settings.put("auto.offset.reset", "earliest");
    if (args.length > 2) settings.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, args[2]);

    StreamsBuilder builder = new StreamsBuilder();
    KGroupedStream<String, String> words = builder.<String, String>stream("lines")
        .flatMapValues(line -> List.of(line.split(" ")))
        .groupBy((key, word) -> word, Grouped.with(Serdes.String(), Serdes.String()));
    words.count(Materialized.as("totals")).toStream().mapValues(String::valueOf).to("totals");
    // A window that ended during a test would lose its count.
    words.windowedBy(TimeWindows.ofSizeWithNoGrace(Duration.ofDays(100_000)))
        .count(Materialized.as("windows"));

    KafkaStreams streams = new KafkaStreams(builder.build(), settings);
    AtomicLong restored = new AtomicLong();
    streams.setGlobalStateRestoreListener(new StateRestoreListener() {
      public void onRestoreStart(TopicPartition partition, String store, long from, long to) {}
      public void onBatchRestored(TopicPartition partition, String store, long end, long count) {}
      public void onRestoreEnd(TopicPartition partition, String store, long count) {
        restored.addAndGet(count);
      }
    });
    streams.setStateListener((now, before) -> System.out.println("state " + now));
    streams.start();

    BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      try {
        System.out.println(answer(streams, line.substring("get ".length())) + " restored " + restored);
      } catch (RuntimeException notReady) {
        System.out.println("not ready");
      }
    }
    streams.close(Duration.ofSeconds(30));
  }

  private static String answer(KafkaStreams streams, String word) {
    Long total = streams.store(StoreQueryParameters.fromNameAndType(
        "totals", QueryableStoreTypes.<String, Long>keyValueStore())).get(word);
    long windowed = 0;
    try (var found = streams.store(StoreQueryParameters.fromNameAndType(
        "windows", QueryableStoreTypes.<String, Long>windowStore()))
        .fetch(word, java.time.Instant.EPOCH, java.time.Instant.now())) {
      while (found.hasNext()) windowed += found.next().value;
    }
    return word + " " + total + " " + windowed;
  }
}
