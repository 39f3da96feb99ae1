/**
 * This module runs an idempotent producer against a broker that keeps forgetting it, and that refuses
 * the batch with which it starts or resumes. Nothing is lost only if the client retries its oldest
 * batch first.
 */

import { assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { REAL } from "../../broker/cluster.ts";
import { KafkaWorld } from "../../gateways/kafka/world.ts";
import { eventually } from "../../../tools/harness/waiting.ts";

const MESSAGES = 30;
/** The broker forgets the producer whenever it has stored this many further messages. */
const MESSAGES_PER_ROUND = 10;

/**
 * Sends the numbers below `count` to the topic `g`, and rejects if one is not delivered. It waits for
 * all deliveries after every `round` messages.
 */
export type Produce = (servers: string, count: number, round: number) => Promise<unknown>;

export async function checkRetries(produce: Produce): Promise<void> {
  await using world = await KafkaWorld.start(1, REAL);
  const { brokers } = world;
  const { broker } = brokers.get("b1");
  const partition = brokers.partition("b1")!;
  const { machine, replica } = partition;
  // On a busy machine, opening the coordinator partitions outlasts the deadline of one request.
  await eventually("the coordinators", () => broker.coordinatorLink.prepare().then(() => true));

  let [refusals, refusalsLeft, roundEnd] = [0, 2, MESSAGES_PER_ROUND];
  let isRefusing = false;
  const propose = replica.propose.bind(replica);
  replica.propose = async (data, timeMs) => {
    // Only the first batch of an attempt is refused, so that later ones could overtake it.
    if (refusalsLeft > 0 && !isRefusing) {
      [refusals, refusalsLeft, isRefusing] = [refusals + 1, refusalsLeft - 1, true];
      await new Promise((resolve) => setTimeout(resolve, 10));
      isRefusing = false;
      throw new TrilogError("overloaded", "Cannot propose: the test refuses the batch");
    }
    const applied = await propose(data, timeMs);
    if (machine.endOffset >= roundEnd) {
      for (const { id } of machine.activeProducers()) machine.producers.forgetProducer(id);
      [refusalsLeft, roundEnd] = [2, machine.endOffset + MESSAGES_PER_ROUND];
    }
    return applied;
  };

  await produce(broker.address, MESSAGES, MESSAGES_PER_ROUND);
  assertEquals(
    await brokers.messages("b1"),
    Array.from({ length: MESSAGES }, (_, at) => `${at}:${at}`),
  );
  assertEquals(refusals, 2 * MESSAGES / MESSAGES_PER_ROUND);
}
