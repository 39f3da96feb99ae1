import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Moves each message of the topic `from` to the topic `to` by Flink's exactly-once sink; a task fails once.
 * Arguments: brokers, directory of the checkpoints, and optionally the checkpoint to resume from.
 */
public class FlinkMover {
  static volatile int seen = 0;

  public static void main(String[] args) throws Exception {
    Configuration settings = new Configuration();
    settings.setString("execution.checkpointing.interval", "500 ms");
    settings.setString("execution.checkpointing.dir", "file://" + args[1]);
    settings.setString("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
    settings.setString("restart-strategy.type", "fixed-delay");
    settings.setString("restart-strategy.fixed-delay.attempts", "100");
    settings.setString("restart-strategy.fixed-delay.delay", "500 ms");
    if (args.length > 2) settings.setString("execution.state-recovery.path", "file://" + args[2]);
    StreamExecutionEnvironment env = StreamExecutionEnvironment.getExecutionEnvironment(settings);
    env.setParallelism(1);
    KafkaSource<String> source = KafkaSource.<String>builder().setBootstrapServers(args[0])
        .setTopics("from").setGroupId("flink").setStartingOffsets(OffsetsInitializer.earliest())
        .setValueOnlyDeserializer(new SimpleStringSchema()).build();
    KafkaSink<String> sink = KafkaSink.<String>builder().setBootstrapServers(args[0])
        .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder().setTopic("to")
            .setValueSerializationSchema(new SimpleStringSchema()).build())
        .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE).setTransactionalIdPrefix("flink")
        .setProperty("transaction.timeout.ms", "600000").build();
    env.fromSource(source, WatermarkStrategy.noWatermarks(), "from")
        .map(line -> {
          Thread.sleep(10);
          if (++seen == 100) throw new IllegalStateException("this task fails once");
          System.out.println("moving " + line);
          return line;
        })
        .returns(String.class).sinkTo(sink);
    env.execute("mover");
  }
}
