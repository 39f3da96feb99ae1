/** This module gives the reason for each of LocalStack's tests that trilog fails. */

interface Reason {
  /** The text by which the expected failure is told from another failure of the same test. */
  readonly symptom: RegExp;
  readonly reason: string;
}

export const REASONS: Readonly<Record<string, Reason>> = {
  test_create_queue_recently_deleted: {
    symptom: /DID NOT RAISE/,
    reason: "The name of a deleted queue can be used again at once, not only after a minute.",
  },
  test_fifo_receive_message_with_zero_visibility_timeout: {
    symptom: /assert 'g2-m1' == 'g1-m2'/,
    reason: "A receive that can be filled at once may omit a message that has only just been sent.",
  },
  test_successive_purge_calls_fail: {
    symptom: /DID NOT RAISE/,
    reason: "A purge takes effect at once, so a second one within a minute is not refused.",
  },
  test_list_queues_multi_region_with_endpoint_strategy_standard: {
    symptom: /assert 'sqs\.us-east-1\.' in/,
    reason:
      "It expects the region in the host name of a queue's URL, which is the request's `Host`.",
  },
  test_list_queues_multi_region_with_endpoint_strategy_domain: {
    symptom: /in queue2_url/,
    reason: "It expects Amazon's older host names, `REGION.queue`, in a queue's URL.",
  },
  test_get_queue_url_multi_region: {
    symptom: /assert queue1_url != queue2_url/,
    reason:
      "It expects a name to have a different URL in each region, but regions share their queues.",
  },
  test_endpoint_strategy_with_multi_region: {
    symptom: /queue_region1 != queue_region2|"foobar" not in/,
    reason:
      "It expects a message not to be received in another region, but regions share their queues.",
  },
  test_list_queues_pagination: {
    symptom: /QueueUrls'\]\[0\] changed from \S+localstack\.cloud/,
    reason: "The recorded URLs contain LocalStack's host name.",
  },
  test_terminate_visibility_timeout_after_receive: {
    symptom: /not available for visibility timeout change/,
    reason:
      "It reveals a message with the handle of an earlier receive, which is refused to protect the current receiver.",
  },
  test_fifo_delete_message_with_expired_receipt_handle: {
    symptom: /No state for response recorded/,
    reason: "The suite has no recorded response for the received message, so no server can pass.",
  },
  test_invalid_dead_letter_arn_rejected_before_lookup: {
    symptom: /No state for error_response recorded/,
    reason: "The ARN is refused, but the suite has no recorded error to compare with.",
  },
  test_fifo_change_to_high_throughput_after_creation: {
    symptom: /high-throughput: Item root/,
    reason:
      "After `DeduplicationScope` changes to `messageGroup`, Amazon still drops a repeated id in another group. Here the new scope applies at once.",
  },
  test_move_task_cancel: {
    symptom: /ApproximateNumberOfMessagesMoved'\] changed/,
    reason:
      "It compares the number of messages that Amazon happened to move before a cancellation took effect.",
  },
  test_move_task_delete_destination_queue_while_running: {
    symptom: /ApproximateNumberOfMessagesMoved'\] changed/,
    reason:
      "It compares the number of messages that Amazon happened to move before the destination was gone.",
  },
};
