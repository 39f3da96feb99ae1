// This Spring Boot application sends the jobs on its standard input, and also runs them. See
// jobs.ts for what it reads and prints.

package shop;

import io.awspring.cloud.sqs.annotation.SqsListener;
import io.awspring.cloud.sqs.listener.SqsHeaders.MessageSystemAttributes;
import io.awspring.cloud.sqs.listener.Visibility;
import io.awspring.cloud.sqs.operations.SqsTemplate;
import java.util.Scanner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.messaging.handler.annotation.Header;

@SpringBootApplication
public class SpringJobs {
  @SqsListener(value = "jobs", messageVisibilitySeconds = "5")
  void run(
      String name,
      @Header(MessageSystemAttributes.SQS_APPROXIMATE_RECEIVE_COUNT) String receives,
      Visibility visibility) {
    if (name.startsWith("flaky") && receives.equals("1")) {
      System.out.println("failed " + name);
      visibility.changeTo(1);
      throw new IllegalStateException("The first attempt fails");
    }
    System.out.println("done " + name + " " + System.currentTimeMillis());
  }

  public static void main(String[] args) {
    var template = SpringApplication.run(SpringJobs.class, args).getBean(SqsTemplate.class);
    for (var input = new Scanner(System.in); input.hasNext(); ) {
      var name = input.next();
      var delay = input.nextInt();
      template.send(to -> to.queue("jobs").payload(name).delaySeconds(delay));
      System.out.println("sent " + name);
    }
  }
}
