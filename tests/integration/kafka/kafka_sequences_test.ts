/**
 * These tests stage gaps in the sequence numbers of librdkafka's and Java's idempotent producers. A
 * short outage must store nothing twice, and a gap that cannot be filled must end.
 */

import { assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { displayText } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { recordsOf } from "../../../lib/protocol/batch/batch_reader.ts";
import { batchAt } from "../../../lib/broker/fetch/fetching.ts";
import { produceResponse } from "../../../lib/partition/commands.ts";
import { eventually, withHarness } from "../../../tools/harness/harness.ts";
import { findPython } from "../../../tools/harness/programs.ts";
import { REAL } from "../../broker/cluster.ts";
import { KafkaWorld } from "../../gateways/kafka/world.ts";
import { findJavaPrograms, START_MS } from "./java.ts";

const python = findPython("confluent_kafka");
const java = await findJavaPrograms();
const CLIENTS = {
  librdkafka: python && [python, join(import.meta.dirname!, "staged_producer.py")],
  java: java && [...java, "StagedProducer"],
};

/** Decides the fate of one proposal. `propose` appends it to the log. */
type Step = (propose: () => Promise<unknown>) => Promise<unknown>;

function failure(code: TrilogError["code"]): TrilogError {
  return new TrilogError(code, "Cannot propose: the test stages an outage");
}

/** Runs `test` with a producer whose message 0 is stored. `steps` replace the next proposals. */
async function withProducer(command: string[], test): Promise<void> {
  await using world = await KafkaWorld.start(1, REAL);
  const { brokers } = world;
  // The Java client needs a topic id, which only a Raft group with a regular name has.
  await world.found("p/1/0", "events");
  const partition = brokers.partition("b1", "p/1/0")!;
  const { replica, machine } = partition;
  const original = replica.propose.bind(replica);
  const steps: Step[] = [];
  replica.propose = (data, timeMs) => {
    const propose = () => original(data, timeMs);
    return steps.shift()?.(propose) ?? propose();
  };
  await withHarness(async (harness) => {
    const producer = harness.startCommand(...command, brokers.get("b1").broker.address);
    const outcomeOf = (value: number) =>
      eventually(`the outcome of message ${value}`, () => {
        const outcome = new RegExp(`^(${value} |fatal)`);
        return producer.lines("stdout").find((line) => outcome.test(line));
      });
    /** Sends a message as a batch of its own, and waits until `step` has received that batch. */
    const send = async (value: number, step: Step) => {
      steps.push(step);
      await producer.write(`${value}\n`);
      await eventually(
        `the batch of message ${value}`,
        () => !steps.includes(step) || null,
        START_MS,
      );
    };
    const stored = () =>
      Array.from({ length: machine.endOffset }, (_, offset) => {
        const records = [...recordsOf(batchAt(partition, offset, "all")!)];
        return Number(displayText(records.find((record) => record.offset === offset)!.value!));
      });
    await send(0, (propose) => propose());
    assertEquals(await outcomeOf(0), "0 delivered");
    await test({ send, steps, outcomeOf, stored });
  }, command[0]);
}

/** Returns a step that stores its batch, and reports a timeout when `outage` has ended. */
function storeAndTimeOut(outage: Promise<void>): Step {
  return async (propose) => {
    await propose();
    await outage;
    throw failure("outcome_unknown");
  };
}

for (const [client, command] of Object.entries(CLIENTS)) {
  const options = { ignore: command === null };

  Deno.test(
    `${client} stores nothing twice behind a timeout and a refusal`,
    options,
    () =>
      withProducer(command, async ({ send, outcomeOf, stored }) => {
        const outage = Promise.withResolvers<void>();
        await send(1, storeAndTimeOut(outage.promise));
        await send(2, () => Promise.reject(failure("overloaded")));
        await send(3, (propose) => propose().finally(outage.resolve));
        for (const value of [1, 2, 3]) assertEquals(await outcomeOf(value), `${value} delivered`);
        assertEquals(stored(), [0, 1, 2, 3]);
      }),
  );

  Deno.test(
    `${client} does not retry forever behind a batch that was lost`,
    options,
    () =>
      withProducer(command, async ({ send, outcomeOf, stored }) => {
        // As after an unclean recovery, the log lacks a batch that was acknowledged.
        const response = produceResponse.encode({ baseOffset: 1, timeMs: 0, duplicate: false });
        await send(1, () => Promise.resolve({ response }));
        assertEquals(await outcomeOf(1), "1 delivered");
        await send(2, (propose) => propose());
        // The Java client continues in a new epoch, and librdkafka reports the loss.
        assertMatch(await outcomeOf(2), client === "java" ? /delivered/ : /OUT_OF_ORDER|_FATAL/);
        assertEquals(stored(), client === "java" ? [0, 2] : [0]);
      }),
  );
}

Deno.test("java delivers a retried batch that five later ones have overtaken", {
  ignore: CLIENTS.java === null,
}, () =>
  withProducer(CLIENTS.java, async ({ send, steps, outcomeOf, stored }) => {
    const [first, second] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    await send(1, storeAndTimeOut(first.promise));
    for (const value of [2, 3, 4, 5]) await send(value, (propose) => propose());
    steps.push(storeAndTimeOut(second.promise));
    first.resolve();
    await eventually("the retry of message 1", () => steps.length === 0 || null);
    await send(6, (propose) => propose().finally(second.resolve));
    assertEquals([await outcomeOf(1), await outcomeOf(6)], ["1 delivered", "6 delivered"]);
    assertEquals(stored(), [0, 1, 2, 3, 4, 5, 6]);
  }));
