// This program uses a standard queue and a FIFO queue with the Java SDK at its defaults. The SDK
// checks the digests of bodies and attributes.

import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import software.amazon.awssdk.core.SdkBytes;
import software.amazon.awssdk.services.sqs.SqsClient;
import software.amazon.awssdk.services.sqs.model.*;

public class Sdk {
  static final String BODY = "Grüße <&> \"日本\" 🙂\r\n";
  static final SqsClient sqs = SqsClient.create();

  static void check(Object actual, Object expected) {
    if (!expected.equals(actual)) throw new AssertionError(actual + " is not " + expected);
  }

  static List<Message> receive(String url) {
    return sqs.receiveMessage(r -> r.queueUrl(url).waitTimeSeconds(20).maxNumberOfMessages(10)
        .messageAttributeNames("All").messageSystemAttributeNames(MessageSystemAttributeName.ALL))
        .messages();
  }

  static void useStandardQueue() {
    var url = sqs.createQueue(r -> r.queueName("mail")).queueUrl();
    var attributes = Map.of(
        "text", MessageAttributeValue.builder().dataType("String.custom").stringValue("é").build(),
        "number", MessageAttributeValue.builder().dataType("Number").stringValue("1.5").build(),
        "binary", MessageAttributeValue.builder().dataType("Binary")
            .binaryValue(SdkBytes.fromByteArray(new byte[] {0, -1})).build());
    sqs.sendMessage(r -> r.queueUrl(url).messageBody(BODY).messageAttributes(attributes));
    var first = receive(url).get(0);
    check(first.body(), BODY);
    check(first.messageAttributes(), attributes);
    sqs.changeMessageVisibility(
        r -> r.queueUrl(url).receiptHandle(first.receiptHandle()).visibilityTimeout(0));
    var second = receive(url).get(0);
    check(second.attributes().get(MessageSystemAttributeName.APPROXIMATE_RECEIVE_COUNT), "2");
    sqs.deleteMessage(r -> r.queueUrl(url).receiptHandle(second.receiptHandle()));
    sqs.deleteQueue(r -> r.queueUrl(url));
    try {
      throw new AssertionError("still there: " + sqs.getQueueUrl(r -> r.queueName("mail")));
    } catch (QueueDoesNotExistException expected) {
      check(expected.awsErrorDetails().errorCode(), "AWS.SimpleQueueService.NonExistentQueue");
    }
  }

  static void useFifoQueue() {
    var url = sqs.createQueue(r -> r.queueName("mail.fifo").attributesWithStrings(
        Map.of("FifoQueue", "true", "ContentBasedDeduplication", "true"))).queueUrl();
    sqs.sendMessageBatch(r -> r.queueUrl(url).entries(IntStream.range(0, 4)
        .mapToObj(index -> SendMessageBatchRequestEntry.builder().id("" + index)
            .messageBody("" + "abac".charAt(index)).messageGroupId("g").build())
        .toList()));
    var bodies = "";
    while (bodies.length() < 3) {
      var messages = receive(url);
      for (var message : messages) bodies += message.body();
      var deleted = sqs.deleteMessageBatch(r -> r.queueUrl(url).entries(messages.stream()
          .map(message -> DeleteMessageBatchRequestEntry.builder().id(message.messageId())
              .receiptHandle(message.receiptHandle()).build())
          .toList()));
      check(deleted.successful().size(), messages.size());
    }
    check(bodies, "abc");
  }

  public static void main(String[] args) {
    useStandardQueue();
    useFifoQueue();
  }
}
