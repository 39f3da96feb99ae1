package shop;

import org.apache.kafka.clients.admin.NewTopic;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.DltHandler;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.annotation.RetryableTopic;
import org.springframework.kafka.config.TopicBuilder;
import org.springframework.kafka.core.KafkaTemplate;

/**
 * This Spring Boot application, with default settings, declares its topics and ships each order of `orders` to the compacted
 * topic `shipped`. Orders that begin with `bad` fail, pass the retry topics, and end as dead letters.
 */
@SpringBootApplication
public class Shop {
  private final KafkaTemplate<String, String> template;

  public Shop(KafkaTemplate<String, String> template) {
    this.template = template;
  }

  public static void main(String[] args) {
    SpringApplication.run(Shop.class, args);
  }

  @Bean
  static NewTopic orders() {
    return TopicBuilder.name("orders").partitions(3).replicas(1).build();
  }

  @Bean
  static NewTopic shipped() {
    return TopicBuilder.name("shipped").partitions(5).replicas(1).compact().build();
  }

  @RetryableTopic
  @KafkaListener(topics = "orders", groupId = "shop")
  void ship(String order) {
    System.out.println("trying " + order);
    if (order.startsWith("bad")) throw new IllegalStateException("this order always fails");
    template.send("shipped", order, order).join();
  }

  @DltHandler
  void giveUp(String order) {
    System.out.println("dead " + order);
  }
}
